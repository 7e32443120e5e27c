//! The parts of the surface that a running system shows: routes, JSON fields and metrics.

use serde_json::Value;

use super::system::{Site, System};
use super::{Lines, root};
use crate::harness::wait_for;

/// The sources that declare the routes of each port. Their string literals are only candidates: a
/// route counts if the running server has it.
const SITES: [(Site, &[&str]); 3] = [
    (
        Site::Coordinator,
        &["coordinator/src/web", "coordinator/src/web/resources", "coordinator/api/src/request.rs"],
    ),
    (Site::StatusPage, &["coordinator/src/web/public.rs"]),
    (Site::Prober, &["prober/src/driver/http.rs", "prober/src/blackbox/serve.rs"]),
];
/// Objects whose keys are data, such as labels or the reasons of missed runs.
const MAPS: [&str; 8] =
    ["spec", "labels", "annotations", "params", "parameters", "before", "after", "missed"];

fn literals(source: &str) -> Vec<String> {
    let path = root().join(source);
    let files: Vec<_> = match std::fs::read_dir(&path) {
        Ok(entries) => entries.map(|entry| entry.expect("an entry").path()).collect(),
        Err(_) => vec![path],
    };
    let texts = files.iter().filter_map(|file| std::fs::read_to_string(file).ok());
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/{}*.-".contains(c);
    let mut found = Vec::new();
    for text in texts {
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        let parts =
            code.split('"').filter(|part| !part.contains("{}") && part.chars().all(is_plain));
        found.extend(parts.map(str::to_owned));
    }
    found
}

/// The kinds of the read API, which the coordinator lists for an unknown one.
fn kinds(system: &System) -> Vec<String> {
    let (_, refusal) = system.request(Site::Coordinator, "GET", "/api/v1/x", "");
    let known = refusal.split_once("known: ").and_then(|(_, rest)| rest.split_once(')'));
    known.expect("a list of kinds").0.split(", ").map(str::to_owned).collect()
}

fn has_route(system: &System, site: Site, method: &str, route: &str) -> bool {
    let path: Vec<&str> =
        route.split('/').map(|part| if part.starts_with('{') { "1" } else { part }).collect();
    // The body is invalid, so the request changes nothing.
    let body = if method == "POST" { "x" } else { "" };
    let (status, answer) = system.request(site, method, &path.join("/"), body);
    match status {
        // The router has one page for unknown addresses, or answers without a body. The read API
        // has one route for all of its paths.
        404 if answer.contains("No page has this address") => false,
        404 => !answer.is_empty() && !route.starts_with("/api/"),
        405 => false,
        _ => true,
    }
}

/// Routes, parameters of the read API, and fields of the bodies that change something.
pub(super) fn routes(system: &System, recorded: &Lines) -> Lines {
    let mut lines = Lines::new();
    for (site, sources) in SITES {
        let of_site = recorded.iter().filter_map(|line| line.strip_prefix(&format!("{site:?} ")));
        let paths = of_site.filter_map(|line| line.split([' ', '?']).nth(1)).map(str::to_owned);
        let mut candidates: Lines = sources.iter().flat_map(|s| literals(s)).chain(paths).collect();
        if let Site::Coordinator = site {
            candidates.extend(kinds(system).iter().map(|kind| format!("/api/v1/{kind}")));
        }
        for route in candidates.iter().filter(|route| route.starts_with('/')) {
            let methods = ["GET", "POST"].into_iter();
            for method in methods.filter(|method| has_route(system, site, method, route)) {
                lines.insert(format!("{site:?} {method} {route}"));
                if method == "POST" && route.starts_with("/api/") {
                    // The error for an unknown field lists the known fields.
                    let (_, refusal) = system.request(site, method, route, r#"{"?": 1}"#);
                    let fields = refusal.split('`').skip(3).step_by(2);
                    lines.extend(fields.map(|field| format!("{site:?} POST {route} .{field}")));
                }
            }
        }
    }
    let keys = recorded.iter().filter_map(|line| line.split(['?', '=']).nth(1)).map(str::to_owned);
    let keys: Lines = keys.chain(literals("coordinator/api/src/request.rs")).collect();
    for key in keys.iter().filter(|key| !key.is_empty() && key.chars().all(char::is_alphabetic)) {
        for path in ["/api/v1/probes", "/api/v1/history/default/web"] {
            let (_, answer) =
                system.request(Site::Coordinator, "GET", &format!("{path}?{key}"), "");
            if !answer.contains("unknown parameter") {
                lines.insert(format!("Coordinator GET {path}?{key}="));
            }
        }
    }
    lines
}

fn add_fields(path: &str, value: &Value, lines: &mut Lines) {
    let kind = match value {
        Value::Null => return,
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(items) => {
            items.iter().for_each(|item| add_fields(&format!("{path}[]"), item, lines));
            "array"
        }
        Value::Object(fields) => {
            if !MAPS.iter().any(|name| path.ends_with(&format!(".{name}"))) {
                for (key, inner) in fields {
                    add_fields(&format!("{path}.{key}"), inner, lines);
                }
            }
            "object"
        }
    };
    lines.insert(format!("{path} {kind}"));
}

fn add_api(system: &System, lines: &mut Lines) {
    let others = [
        "overview",
        "zones",
        "budget/default/web",
        "compliance",
        "uptime",
        "sensitivity/default/web",
        "verification/default/web",
        "history/default/web",
        "probes/default/broken",
        "slos/default/web",
    ];
    for path in kinds(system).iter().map(String::as_str).chain(others) {
        let path = format!("/api/v1/{path}");
        add_fields(&format!("{path} $"), &system.get(Site::Coordinator, &path), lines);
    }
    let newest = system.get(Site::Coordinator, "/api/v1/gamedays?limit=1");
    let name = newest["items"][0]["metadata"]["name"].as_str().unwrap_or_default();
    let day = system.get(Site::Coordinator, &format!("/api/v1/gamedays/default/{name}"));
    add_fields("/api/v1/gamedays/default/NAME $", &day, lines);
    add_fields("/status.json $", &system.get(Site::StatusPage, "/status.json"), lines);
}

/// The JSON of commands that do not just print an answer of the read API.
fn add_commands(system: &System, lines: &mut Lines) {
    let file = system.resources().display().to_string();
    let broken = system.resources().with_file_name("broken.yaml");
    std::fs::write(&broken, "kind: Nothing\n").expect("a file");
    let (broken, target) = (broken.display().to_string(), format!("tcp://{}", system.admin.server));
    for (command, arguments) in [
        ("apply", &["--dry-run", "-f", &file][..]),
        ("apply", &["--dry-run", "-f", &broken]),
        ("validate", &["-f", &file]),
        ("validate", &["-f", &broken]),
        ("probe", &[&target]),
        ("alert explain", &["web/page"]),
        ("gameday plan", &["outage"]),
        ("receiver test", &["pager"]),
        ("ca token", &["--read", "wall"]),
        ("cluster status", &[]),
        ("version", &[]),
    ] {
        let words: Vec<&str> = command.split(' ').chain(arguments.iter().copied()).collect();
        let mut printed = system.admin.json(&words).unwrap_or_default();
        // The default build has no feature that could show the type of this list's items.
        if printed["features"].as_array().is_some_and(Vec::is_empty) {
            printed["features"] = ["none"].into();
        }
        add_fields(&format!("probity {command} $"), &printed, lines);
    }
}

/// Commands and their arguments, in an order that leaves the system as it was. `DIR` is empty at
/// first, `OPEN` accepts connections, and `CLOSED` refuses them.
const SESSION: [(&str, &str); 31] = [
    ("add", "tcp://OPEN --dir DIR/new"),
    ("add", "--notify http://CLOSED/ --dir DIR/chat --secrets-dir DIR/secrets"),
    ("probe -f", "DIR/new"),
    ("probe", "http://CLOSED/ --retries 1"),
    ("diff", "-n session -f DIR/new"),
    ("apply", "-n session -f DIR/new"),
    ("delete", "-n session -f DIR/new"),
    ("annotate", "v4 --for probe/secure"),
    ("incident note", "1 seen"),
    ("maintenance start", "secure"),
    ("maintenance end", "secure"),
    ("delete", "maintenance secure"),
    ("history", "web"),
    ("uptime", ""),
    ("zones", ""),
    ("invite", "--zone b --url OPEN"),
    ("slo budget", "web"),
    ("slo explain", "web"),
    ("slo report", ""),
    ("slo sensitivity", "web"),
    ("slo verify", "web"),
    ("gameday trend", "outage"),
    ("halt", ""),
    ("halt lift", ""),
    ("cluster announce-stop", "--end"),
    ("cluster backup", "DIR/backup"),
    ("cluster restore", "DIR/backup --check"),
    ("cluster create", "--hosts 127.0.0.1 --dir DIR/cluster"),
    ("context add", "here --server OPEN --tls-dir DIR -n shop"),
    ("context list", ""),
    ("explain", "probe"),
];

fn add_session(system: &System, lines: &mut Lines) {
    let dir = tempfile::tempdir().expect("a directory");
    for (command, arguments) in SESSION {
        let line = format!("{command} {arguments} -o json")
            .replace("OPEN", &system.admin.server)
            .replace("CLOSED", &system.closed_address())
            .replace("DIR", &dir.path().display().to_string());
        let mut program = system.admin.command(&Vec::from_iter(line.split_whitespace()));
        program.current_dir(&dir).env("XDG_CONFIG_HOME", dir.path());
        let output = program.output().expect("the command runs");
        println!("{line}: {} {}", output.status, String::from_utf8_lossy(&output.stderr));
        let printed = serde_json::from_slice(&output.stdout).unwrap_or_default();
        add_fields(&format!("probity {command} $"), &printed, lines);
    }
}

fn add_metrics(system: &System, lines: &mut Lines) {
    for site in [Site::Coordinator, Site::Prober] {
        for line in system.request(site, "GET", "/metrics", "").1.lines() {
            if let Some(name_and_type) = line.strip_prefix("# TYPE ") {
                lines.insert(format!("{site:?} {name_and_type}"));
            } else if let Some((name, labels)) =
                line.split_once('{').filter(|_| !line.starts_with('#'))
            {
                let keys = labels.split('"').step_by(2).filter_map(|key| key.strip_suffix('='));
                let keys = keys.map(|key| key.trim_start_matches(','));
                lines.extend(keys.map(|key| format!("{site:?} {name}{{{key}}}")));
            }
        }
    }
}

/// Halts all faults, and then runs a game day. Returns the JSON fields and the metrics that the
/// system shows during the halt and after the game day.
pub(super) fn round(system: &System) -> [Lines; 2] {
    let (admin, mut json, mut metrics) = (&system.admin, Lines::new(), Lines::new());
    admin.run(&["halt"]);
    add_fields("/api/v1/status $", &system.get(Site::Coordinator, "/api/v1/status"), &mut json);
    wait_for("the halt to end", || (admin.run(&["halt", "lift"]).code == 0).then_some(()));
    admin.wait_json("web", &["get", "probe", "web"], |web| web["status"]["verdict"] == "up");
    add_commands(system, &mut json);
    admin.run(&["gameday", "run", "outage", "--yes"]);
    add_api(system, &mut json);
    add_metrics(system, &mut metrics);
    add_session(system, &mut json);
    [json, metrics]
}
