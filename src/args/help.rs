//! Groups the commands in `probity --help`, with the everyday ones first.
//!
//! clap has one heading for all subcommands. So it renders each group as the help of a command of
//! its own, and the results go into the template of the real one.

use clap::Command;

/// A command that no group names is in the last one.
const GROUPS: [(&str, &[&str]); 7] = [
    ("Start", &["up", "add", "probe", "status", "top", "zones", "get", "describe"]),
    (
        "Alerts",
        &[
            "incident",
            "alert",
            "maintenance",
            "receiver",
            "slo",
            "history",
            "uptime",
            "annotate",
            "events",
        ],
    ),
    ("Files", &["apply", "diff", "validate", "delete", "explain", "import", "targets"]),
    ("Test alerts with failures", &["drill", "gameday", "fault", "halt", "proxy", "shop"]),
    ("Servers", &["coordinator", "prober", "runner", "operator", "injector", "blackbox"]),
    (
        "Clusters and access",
        &["invite", "join", "cluster", "backup", "restore", "ca", "context", "audit"],
    ),
    ("Other", &[]),
];

/// Gives the root command its grouped help.
pub(crate) fn grouped(root: Command) -> Command {
    let style = *root.get_styles().get_header();
    let is_named = |name: &&str| GROUPS.iter().any(|(_, names)| names.contains(name));
    let others: Vec<&str> =
        root.get_subcommands().map(Command::get_name).filter(|n| !is_named(n)).collect();
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n\n".to_owned();
    for (heading, names) in GROUPS {
        let names = if names.is_empty() { &others } else { names };
        let commands = names.iter().filter_map(|name| root.find_subcommand(name)).enumerate();
        let mut group = Command::new("group")
            .subcommands(commands.map(|(i, command)| command.clone().display_order(i)))
            .disable_help_subcommand(true)
            .help_template("{subcommands}");
        template += &format!("{style}{heading}:{style:#}\n{}\n", group.render_help().ansi());
    }
    root.help_template(format!(
        "{template}{style}Global options:{style:#}\n{{options}}{{after-help}}"
    ))
}
