//! The command `cluster create`: writes one folder for each host, with the configuration and the
//! certificates of a coordinator and a prober.
//!
//! A folder's content belongs in /etc/probity, where the package's units look for it. If all hosts
//! are on loopback, the cluster is a trial, and runs from the folders themselves.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use probity_api::{List, Prober, Status};
use probity_rpc::access::Role;
use probity_rpc::tls::{TlsFiles, is_loopback};
use serde_json::{Value, json};

use super::member_host::Host;
use crate::args::{ClusterCreateArgs, Format};
use crate::client::api::Api;
use crate::cmd::access::authority::Root;
use crate::cmd::access::ca::{Part, write};
use crate::render::output::{print_result, yaml_text};
use crate::{Fail, Outcome};

/// The names of a host's coordinator and prober.
fn server_names(number: usize) -> [String; 2] {
    [format!("c{number}"), format!("edge-{number}")]
}

struct Plan {
    args: ClusterCreateArgs,
    hosts: Vec<Host>,
    /// The gRPC addresses of all coordinators, including those that run already.
    servers: Vec<String>,
    is_trial: bool,
}

pub(super) async fn run(
    api: &mut Api,
    tls: Option<&Path>,
    args: ClusterCreateArgs,
    format: Format,
) -> Outcome {
    let plan = Plan::new(api, args).await?;
    plan.check()?;
    let root = plan.args.join.as_deref().map(|dir| root_of_cluster(dir, tls)).transpose()?;
    let dir = &plan.args.dir;
    if dir.exists() {
        let dir = dir.display();
        return Err(Fail::no(format!(
            "{dir} exists already and was not changed: choose another --dir"
        )));
    }
    let whole = probity_server::private_dir::create(dir).and_then(|()| dir.canonicalize());
    let whole = whole.map_err(|e| Fail::no(format!("cannot create {}: {e}", dir.display())))?;
    plan.write(&whole, root).inspect_err(|_| drop(std::fs::remove_dir_all(dir)))?;
    let describe = |host: &Host| {
        let ([coordinator, prober], folder) = (server_names(host.number), dir.join(host.folder()));
        let dir = folder.to_string_lossy();
        json!({"address": host.grpc(), "dir": dir, "coordinator": coordinator, "prober": prober})
    };
    let hosts: Value = plan.hosts.iter().map(describe).collect();
    print_result(format, &json!({"hosts": hosts}), || plan.next_steps(&whole));
    Ok(ExitCode::SUCCESS)
}

/// Loads the authority in `dir`, which must be the one that this command trusts.
pub(super) fn root_of_cluster(dir: &Path, tls: Option<&Path>) -> Result<Root, Fail> {
    let Some(tls) = tls else {
        return Err(Fail::no(
            "the cluster has no TLS: first restart `up` with --listen or --login",
        ));
    };
    let root = Root::load(dir)?;
    let [given, used] = [dir, tls].map(|dir| TlsFiles::new(dir).root_fingerprint().ok());
    if given != used {
        let (dir, tls) = (dir.display(), tls.display());
        return Err(Fail::misuse(format!("{dir} has another authority than {tls}/ca.crt")));
    }
    Ok(root)
}

impl Plan {
    async fn new(api: &mut Api, mut args: ClusterCreateArgs) -> Result<Plan, Fail> {
        let (mut servers, mut taken) = (Vec::new(), BTreeSet::new());
        if args.join.is_some() {
            let status: Status = api.get("/api/v1/status").await?;
            let probers: List<Prober> = api.get("/api/v1/probers").await?;
            args.name = status.cluster.name;
            (servers, taken) = status.members.into_iter().map(|m| (m.address, m.name)).unzip();
            taken.extend(probers.items.into_iter().map(|prober| prober.metadata.name));
        }
        let is_free = |number: &usize| server_names(*number).iter().all(|n| !taken.contains(n));
        let numbered = args.hosts.iter().zip((servers.len() + 1..).filter(is_free));
        let hosts: Vec<Host> =
            numbered.map(|(text, number)| Host::parse(text, number)).collect::<Result<_, _>>()?;
        servers.extend(hosts.iter().map(Host::grpc));
        let is_trial = hosts.iter().all(|host| is_loopback(&host.grpc()));
        Ok(Plan { args, hosts, servers, is_trial })
    }

    fn check(&self) -> Result<(), Fail> {
        let refuse = |why: String| Err(Fail::misuse(format!("--hosts: {why}")));
        if self.args.join.is_none() && ![1, 3, 5].contains(&self.hosts.len()) {
            return refuse(format!("expected 1, 3 or 5 hosts, got {}", self.hosts.len()));
        }
        if let Some(local) = self.servers.iter().find(|s| is_loopback(s) && !self.is_trial) {
            return refuse(format!(
                "other hosts cannot reach the member at {local} (set listen.grpc in its --config)"
            ));
        }
        if self.hosts.iter().any(|host| host.folder() == "tls") {
            return refuse("the folder tls is for the authority: use the host's full name".into());
        }
        // A real host has only one /etc/probity.
        let own =
            |host: &Host| if self.is_trial { host.at(host.port - 1) } else { host.name.clone() };
        let mut seen = BTreeSet::new();
        let mut all = self.hosts.iter().map(own).chain(self.servers.clone());
        match all.find(|address| !seen.insert(address.clone())) {
            Some(twice) => refuse(format!("{twice} would be used twice")),
            None => Ok(()),
        }
    }

    fn write(&self, dir: &Path, existing: Option<Root>) -> Result<(), Fail> {
        let root = existing.map_or_else(|| Root::create(&dir.join("tls")), Ok)?;
        if self.args.join.is_none() {
            root.issue(&Part::with_role("admin", Role::Admin), &dir.join("tls/admin"))?;
        }
        for host in &self.hosts {
            let (folder, [member, prober]) = (dir.join(host.folder()), server_names(host.number));
            let hosts = vec![host.name.clone()];
            let member = Part { hosts, ..Part::with_role(&member, Role::Coordinator) };
            let servers = [
                ("coordinator", member, self.coordinator_keys(host, &folder)),
                ("prober", Part::with_role(&prober, Role::Prober), self.prober_keys(host)),
            ];
            let [etc, data] = match self.is_trial {
                true => [folder.clone(), folder.join("data")],
                false => ["/etc/probity", "/var/lib/probity"].map(PathBuf::from),
            };
            for (kind, part, mut keys) in servers {
                root.issue(&part, &folder.join("tls").join(kind))?;
                keys["name"] = part.name.into();
                keys["dataDir"] = data.join(kind).to_string_lossy().into();
                keys["tls"]["dir"] = etc.join("tls").join(kind).to_string_lossy().into();
                keys["secretsDir"] = etc.join("secrets").to_string_lossy().into();
                keys["allowLoopback"] = self.is_trial.into();
                let text =
                    format!("# `probity explain {kind}` lists all keys.\n{}", yaml_text(&keys));
                write(&folder.join(format!("{kind}.yaml")), &text, 0o644)?;
            }
        }
        Ok(())
    }

    fn coordinator_keys(&self, host: &Host, folder: &Path) -> Value {
        let listen = |port: u16| match self.is_trial {
            true => host.at(port).replace("localhost", "127.0.0.1"),
            false => format!(":{port}"),
        };
        let own_url = format!("https://{}", host.at(host.port - 1));
        // A recovery empties the data directory, so the backups are elsewhere.
        let backups =
            if self.is_trial { folder.join("backups") } else { "/var/backups/probity".into() };
        let mut keys = json!({
            "cluster": self.args.name,
            "listen": {"http": listen(host.port - 1), "grpc": listen(host.port)},
            "advertise": host.grpc(),
            "externalUrl": self.args.external_url.as_ref().map_or(&own_url, |url| &url.0),
            "backups": {"dir": backups.to_string_lossy(), "every": "24h", "keep": 7},
        });
        if self.args.join.is_none() {
            let member = |host: &Host| (server_names(host.number)[0].clone(), host.grpc());
            keys["initialMembers"] = self.hosts.iter().map(member).collect();
        } else {
            keys["otherMembers"] =
                self.servers.iter().filter(|server| **server != host.grpc()).cloned().collect();
        }
        keys
    }

    fn prober_keys(&self, host: &Host) -> Value {
        let zone = self.args.zone.clone().unwrap_or_else(|| format!("z{}", host.number));
        let mut keys = json!({"coordinators": self.servers, "labels": {"zone": zone}});
        if self.is_trial {
            // A laptop without a network can still probe itself.
            keys["selfCheck"] = json!({"route": false, "resolver": false});
        }
        keys
    }

    fn next_steps(&self, whole: &Path) -> Vec<String> {
        let (dir, whole) = (self.args.dir.display(), whole.display());
        let folders: Vec<String> = self.hosts.iter().map(Host::folder).collect();
        let mut lines = vec![format!("Wrote the folders {} in {dir}.", folders.join(", "))];
        if self.servers.len() == 2 && self.args.zone.is_none() {
            let advice = "add a third host, or give both the same label `zone`";
            lines.push(format!("With two zones, one bad host can page: {advice}."));
        }
        if self.is_trial {
            lines.push("Start the servers:".to_owned());
            lines.extend(["coordinator", "prober"].map(|kind| {
                format!(
                    "  for f in {dir}/*/{kind}.yaml; do probity {kind} --config $f 2>$f.log & done"
                )
            }));
        } else {
            lines.extend(
                [
                    "Copy each folder to its host, install the package there, and run as root:",
                    "  cp -r FOLDER/. /etc/probity && chown -R probity: /etc/probity/tls",
                    "  systemctl enable --now probity-coordinator probity-prober",
                ]
                .map(str::to_owned),
            );
        }
        if self.args.join.is_some() {
            lines.push(format!("All hosts must reach {}.", self.servers.join(", ")));
            lines.push("Copy your secrets into each host's secretsDir. Then, here:".to_owned());
            lines.extend(self.hosts.iter().map(|h| format!("  probity cluster join {}", h.grpc())));
            let new: Value = self.hosts.iter().map(Host::grpc).collect();
            lines.push("If a member is `probity up`, add this to its --config:".to_owned());
            lines.push(format!("  otherMembers: {new}"));
            return lines;
        }
        let servers = self.servers.join(",");
        lines.extend([
            "Then, here:".to_owned(),
            format!("  export PROBITY_SERVER={servers} PROBITY_TLS_DIR={whole}/tls/admin"),
            "  probity cluster init".to_owned(),
            format!("Keep {dir}/tls/ca.key offline: its holder can give anyone access."),
        ]);
        lines
    }
}
