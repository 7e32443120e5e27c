//! Gets the resources of a set-up from the real `probity add`, which shares its code with `up`.
//!
//! The command looks at a server on loopback, and whatever it writes is parsed. The benchmark
//! changes only the addresses, so that each site has a host of its own. It adds a pager and a job
//! as the guides show them, because `add` writes neither. No receiver is ever contacted.

use std::path::Path;
use std::process::{Command, Stdio};
use std::{fs, io};

use clap::ValueEnum;
use probity_proto::v1::Resource;
use probity_resources::SourceFile;

use super::script::{NAMES, SITES};
use super::server::Server;

/// The name of the receiver that wakes a person.
pub(super) const PAGER: &str = "oncall";
const SLACK_URL: &str = "https://hooks.slack.com/services/T0/B0/weather";
const FROM_GUIDES: &str = "\
apiVersion: probity/v1
kind: Receiver
metadata: {name: oncall}
spec: {pagerduty: {routingKey: {secretRef: pagerduty-key}}}
---
apiVersion: probity/v1
kind: Route
metadata: {name: pages}
spec: {match: {severity: page}, receivers: [oncall]}
---
apiVersion: probity/v1
kind: Probe
metadata: {name: backup}
spec:
  push: {every: 5m, grace: 1m, token: {secretRef: backup-token}}
  alerts: [{downFor: 1m}]
";

/// How the user has set Probity up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Setup {
    /// `add URL... --notify URL`, and one prober
    Plain,
    /// The same with `--slo 99.9%`
    Slo,
    /// The same for a cluster with three probers
    ThreeProbers,
}

impl Setup {
    pub(super) fn probers(self) -> usize {
        match self {
            Setup::Plain | Setup::Slo => 1,
            Setup::ThreeProbers => 3,
        }
    }

    /// The share of requests that the objective allows to fail.
    pub(super) fn budget_ppm(self) -> Option<u64> {
        match self {
            Setup::Slo => Some(1_000),
            Setup::Plain | Setup::ThreeProbers => None,
        }
    }
}

/// Runs `program add`, and returns the resources of the set-up.
pub(super) fn resources(program: &Path, setup: Setup) -> io::Result<Vec<Resource>> {
    let server = Server::start()?;
    let home = tempfile::tempdir()?;
    add(program, setup, &server, home.path())?;
    let mut files = vec![SourceFile { name: "guides".to_owned(), text: FROM_GUIDES.to_owned() }];
    for entry in fs::read_dir(home.path().join("monitoring"))? {
        let entry = entry?;
        let mut text = fs::read_to_string(entry.path())?;
        for site in &NAMES[..SITES] {
            text = text.replace(&url(&server, site), &format!("https://{site}.example/"));
        }
        files.push(SourceFile { name: entry.file_name().display().to_string(), text });
    }
    files.sort_by(|a, b| a.name.cmp(&b.name));
    let parsed = probity_resources::parse(&files, "default");
    if let Some(problem) = parsed.problems.first() {
        return Err(io::Error::other(format!("invalid file from `probity add`: {problem:?}")));
    }
    Ok(parsed.resources.into_iter().map(|parsed| parsed.resource).collect())
}

fn url(server: &Server, site: &str) -> String {
    format!("https://{}/{site}", server.address)
}

fn add(program: &Path, setup: Setup, server: &Server, home: &Path) -> io::Result<()> {
    let hint = |error: io::Error| {
        let program = program.display();
        io::Error::other(format!("cannot run {program}: {error}; build it, or set PROBITY"))
    };
    let authority = home.join("authority.pem");
    fs::write(&authority, &server.authority_pem)?;
    let mut command = Command::new(program.canonicalize().map_err(hint)?);
    command.current_dir(home).env_clear().env("HOME", home).env("SSL_CERT_FILE", authority);
    command.arg("add").args(NAMES[..SITES].iter().map(|site| url(server, site)));
    command.args(["--notify", SLACK_URL, "--output", "json"]);
    match setup {
        Setup::Plain => &mut command,
        Setup::Slo => command.args(["--slo", "99.9%"]),
        // With a server, `add` writes for a cluster. That server need not answer.
        Setup::ThreeProbers => command.arg("--server").arg(server.address.to_string()),
    };
    let output = command.stdin(Stdio::null()).output().map_err(hint)?;
    let answer: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    let probes = answer["probes"].as_array().into_iter().flatten();
    if probes.filter(|probe| probe["up"] == true).count() == SITES {
        return Ok(());
    }
    let errors = String::from_utf8_lossy(&output.stderr);
    Err(io::Error::other(format!("`probity add` did not find all sites up: {errors}{answer}")))
}
