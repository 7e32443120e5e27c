//! Fits `probity --help` on one screen: it describes the everyday commands, and names the rest.

use clap::Command;

/// A heading, and the names of its commands.
type Group = (&'static str, &'static [&'static str]);

const EVERYDAY: [Group; 4] = [
    ("Start", &["up", "add", "probe"]),
    ("Inspect", &["status", "get", "describe", "top", "uptime"]),
    ("Change", &["apply", "edit", "delete", "run", "pause", "resume"]),
    ("Operate", &["ack", "silence", "drill", "gameday", "token", "backup"]),
];

/// A command that no group names is in the last one.
const MORE: [Group; 7] = [
    ("Reports", &["zones", "history", "slo", "events", "audit"]),
    ("Alerts", &["maintenance", "annotate", "receiver", "alert", "incident"]),
    ("Files", &["diff", "validate", "explain", "import", "targets"]),
    ("Faults", &["fault", "halt", "proxy", "shop"]),
    ("Servers", &["coordinator", "prober", "runner", "operator", "injector", "blackbox"]),
    ("Clusters", &["invite", "join", "cluster", "restore", "ca", "context"]),
    ("Other", &[]),
];

/// Gives the root command its grouped help.
pub(crate) fn grouped(root: Command) -> Command {
    let style = *root.get_styles().get_header();
    let mut template = "{about-with-newline}{usage-heading} {usage}\n\n".to_owned();
    for (heading, names) in EVERYDAY {
        template += &format!("{style}{heading}:{style:#}\n");
        for command in names.iter().filter_map(|name| root.find_subcommand(name)) {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            template += &format!("  {:<10}{about}\n", command.get_name());
        }
    }
    let is_named = |name: &&str| EVERYDAY.iter().chain(&MORE).any(|(_, all)| all.contains(name));
    let others: Vec<&str> =
        root.get_subcommands().map(Command::get_name).filter(|n| !is_named(n)).collect();
    template += &format!("{style}More:{style:#}\n");
    for (heading, names) in MORE {
        let names = if names.is_empty() { others.join(", ") } else { names.join(", ") };
        template += &format!("  {heading:<10}{names}\n");
    }
    template += "\n`probity COMMAND --help` has examples, and options such as -n and -o.\n\
        Exit codes: 0 success, 1 negative result, 2 usage error, 3 unreachable or no quorum.";
    root.help_template(template)
}
