//! Gets the resources of a set-up from the real `probity add`, which shares its code with `up`.
//!
//! The command looks at a server on loopback, and whatever it writes is parsed. The benchmark
//! changes the addresses, so that each site has a host of its own, and what `add` derives from the
//! address: the placement, and the evidence of an SLO. It adds a pager and a job as the guides show
//! them, because `add` writes neither. No receiver is ever contacted.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Command, Stdio};
use std::{fs, io};

use clap::ValueEnum;
use probity_proto::v1::Resource;
use probity_resources::{SourceFile, proposal};

use super::fleet::Fleet;
use super::server::Server;
use super::sites::{FIRST_PRIVATE, NAMES, SITES, Sites};

/// The name of the receiver that wakes a person.
pub(super) const PAGER: &str = "oncall";
const ONE_PROBER: &str = "{count: 1}";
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
    /// `up` in an office, and one remote prober
    TwoZones,
    /// `up` and two remote probers
    ThreeZones,
    /// The same with `--slo 99.9%` in place of `downFor`
    ThreeZonesSlo,
    /// A cluster with two probers in each of six zones
    SixZones,
}

impl Setup {
    pub(super) fn fleet(self) -> Fleet {
        match self {
            Setup::Plain | Setup::Slo => Fleet { zones: 1, hosts_per_zone: 1, has_up: false },
            Setup::ThreeProbers => Fleet { zones: 1, hosts_per_zone: 3, has_up: false },
            Setup::TwoZones => Fleet { zones: 2, hosts_per_zone: 1, has_up: true },
            Setup::ThreeZones | Setup::ThreeZonesSlo => {
                Fleet { zones: 3, hosts_per_zone: 1, has_up: true }
            }
            Setup::SixZones => Fleet { zones: 6, hosts_per_zone: 2, has_up: false },
        }
    }

    /// The other private sites have names that look public.
    fn has_private_address(self, site: usize) -> bool {
        self.fleet().has_zones() && site == FIRST_PRIVATE
    }

    /// The placement that `add` writes for a site. With zones, every second site has the default.
    fn placement(self, site: usize) -> Option<&'static str> {
        let fleet = self.fleet();
        let is_private = self.has_private_address(site);
        if is_private && fleet.hosts_per_zone == 1 {
            return Some(ONE_PROBER);
        }
        if is_private || fleet.has_zones() && site % 2 == 1 {
            return None;
        }
        Some("{zones: all}")
    }

    /// The share of requests that the objective allows to fail.
    pub(super) fn budget_ppm(self) -> Option<u64> {
        match self {
            Setup::Slo | Setup::ThreeZonesSlo => Some(1_000),
            Setup::Plain | Setup::ThreeProbers | Setup::TwoZones => None,
            Setup::ThreeZones | Setup::SixZones => None,
        }
    }
}

/// What `add` has written for the sites.
#[derive(Debug)]
pub(super) struct Files {
    /// The start of the address of each site on loopback.
    origin: String,
    /// By their names.
    texts: BTreeMap<String, String>,
}

impl Files {
    /// Runs `program add`.
    pub(super) fn write(program: &Path, setup: Setup) -> io::Result<Files> {
        let server = Server::start()?;
        let home = tempfile::tempdir()?;
        add(program, setup, &server, home.path())?;
        let mut texts = BTreeMap::new();
        for entry in fs::read_dir(home.path().join("monitoring"))? {
            let entry = entry?;
            texts
                .insert(entry.file_name().display().to_string(), fs::read_to_string(entry.path())?);
        }
        Ok(Files { origin: url(&server, ""), texts })
    }

    /// The resources of a set-up.
    pub(super) fn resources(&self, setup: Setup) -> io::Result<Vec<Resource>> {
        let mut files =
            vec![SourceFile { name: "guides".to_owned(), text: FROM_GUIDES.to_owned() }];
        for (name, text) in &self.texts {
            let mut text: String =
                text.lines().map(|line| self.adapt(line, setup) + "\n").collect();
            let site = Sites::named_in(name).iter().next();
            if site.is_some_and(|site| setup.placement(site).is_none()) {
                text = proposal::slo_policy_for_zones(&text);
            }
            files.push(SourceFile { name: name.clone(), text });
        }
        files.sort_by(|a, b| a.name.cmp(&b.name));
        let parsed = probity_resources::parse(&files, "default");
        if let Some(problem) = parsed.problems.first() {
            return Err(io::Error::other(format!("invalid file from `probity add`: {problem:?}")));
        }
        Ok(parsed.resources.into_iter().map(|parsed| parsed.resource).collect())
    }

    fn adapt(&self, line: &str, setup: Setup) -> String {
        if line.starts_with("  placement:")
            || setup == Setup::ThreeZonesSlo && line.contains("downFor:")
        {
            return String::new();
        }
        let is_target = |name: &&str| {
            line.starts_with("  target:") && line.contains(&format!("{}{name}", self.origin))
        };
        let Some(site) = NAMES.iter().position(is_target) else { return line.to_owned() };
        let host = if setup.has_private_address(site) {
            "10.0.0.1".to_owned()
        } else {
            format!("{}.example", NAMES[site])
        };
        let placement = setup.placement(site).map(|text| format!("  placement: {text}"));
        format!("  target: https://{host}/\n{}", placement.unwrap_or_default())
    }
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
        Setup::Plain | Setup::TwoZones | Setup::ThreeZones => &mut command,
        Setup::Slo | Setup::ThreeZonesSlo => command.args(["--slo", "99.9%"]),
        // With a server, `add` writes for a cluster. That server need not answer.
        Setup::ThreeProbers | Setup::SixZones => {
            command.arg("--server").arg(server.address.to_string())
        }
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
