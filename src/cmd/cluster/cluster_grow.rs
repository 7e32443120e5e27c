//! The steps of `cluster grow`, which makes coordinators of bare hosts.
//!
//! Each host runs `probity join`, which enrols it, and fetches the settings. This command signs its
//! issuing certificate, so the root key stays here. A person copies the secrets (rule R11). Each
//! step asks the hosts what they still lack, so the same command continues after an interruption.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use probity_api::{Member, Status};
use probity_coordinator::config::{Grown, UpConfig};
use probity_core::tokens;
use probity_proto::text::shell_word;
use probity_proto::v1::{Invitation, TokenUse};
use probity_proto::{names, zone};
use probity_rpc::access::Role;
use probity_rpc::client::{Operator, cause};
use probity_rpc::tls::{TlsFiles, is_loopback};
use probity_rpc::v1::access_client::AccessClient;
use probity_rpc::v1::*;
use serde_json::json;

use super::cluster_create::root_of_cluster;
use super::invite;
use super::member_host::Host;
use crate::args::ClusterGrowArgs;
use crate::client::api::{Api, request_id};
use crate::client::settings::Settings;
use crate::cmd::access::authority::Root;
use crate::cmd::access::ca::write;
use crate::render::output::{print_out, yaml_text};
use crate::{Fail, Outcome};

/// How long the tokens are valid, and how long each step waits for a person.
const PATIENCE: Duration = Duration::from_secs(3_600);
const ASK_EVERY: Duration = Duration::from_secs(1);
const OPEN_THE_PORT: &str = "restart `probity up` with `--advertise HOST:7601`, where HOST is its \
    name or address for the new hosts; in a configuration file, set advertise and listen.grpc";

struct NewHost {
    name: String,
    host: Host,
}

impl NewHost {
    fn parse(text: &str) -> Result<NewHost, Fail> {
        let (name, address) = text.split_once('=').unwrap_or(("", text));
        let host = Host::parse(address, 0)?;
        let name = match name {
            "" if host.name.parse::<IpAddr>().is_ok() => host.folder(),
            "" => host.name.split('.').next().unwrap_or_default().to_owned(),
            name => name.to_owned(),
        };
        names::check_party(&name).map_err(Fail::misuse)?;
        Ok(NewHost { name, host })
    }
}

pub(super) struct Growth {
    args: ClusterGrowArgs,
    hosts: Vec<NewHost>,
    /// The member whose settings and secrets the new ones get.
    model: Member,
    admin: TlsFiles,
    authority: PathBuf,
    root: Root,
}

impl Growth {
    /// Finds each mistake that can be known before a host is asked to join.
    pub(super) async fn plan(
        api: &mut Api,
        settings: &Settings,
        args: ClusterGrowArgs,
    ) -> Result<Growth, Fail> {
        let hosts: Vec<_> =
            args.hosts.iter().map(|text| NewHost::parse(text)).collect::<Result<_, _>>()?;
        let mut members = api.get::<Status>("/api/v1/status").await?.members;
        members.retain(|m| {
            !hosts.iter().any(|new| new.name == m.name && new.host.grpc() == m.address)
        });
        let Some(admin) = &settings.tls_dir else {
            return Err(Fail::no(format!("the server has no login: {OPEN_THE_PORT}")));
        };
        check_hosts(&hosts, &members)?;
        let above = admin.canonicalize().ok().and_then(|dir| dir.parent().map(Path::to_owned));
        let authority = args.authority.clone().or(above).unwrap_or_default();
        let root = root_of_cluster(&authority, Some(admin)).map_err(|fail| {
            Fail::misuse(format!("{} (--authority names the root key's directory)", fail.message))
        })?;
        let rank = |m: &Member| (m.reachable != Some(false), authority.join(&m.name).is_dir());
        let model = members.into_iter().max_by_key(rank);
        let model = model.ok_or_else(|| Fail::misuse("name only the new hosts"))?;
        Ok(Growth { args, hosts, model, admin: TlsFiles::new(admin), authority, root })
    }

    /// Returns the addresses of the new hosts, when each has its certificates and secrets.
    pub(super) async fn prepare_hosts(&self, api: &mut Api) -> Result<Vec<String>, Fail> {
        let mut question = DescribeHostRequest::default();
        let model = self.ask(&self.model.address, &question).await;
        let model = model.map_err(|fail| Fail::no(format!("{}: {OPEN_THE_PORT}", fail.message)))?;
        question.secret_files = model.secret_files;
        for new in &self.hosts {
            if self.ask(&new.host.grpc(), &question).await.is_err() {
                self.invite(api, new).await?;
            }
        }
        print_out!("Where an earlier `probity join` runs in a terminal, stop it first.");
        let mut copies = Vec::new();
        for NewHost { name, host } in &self.hosts {
            let mut found = self.wait_for(name, &host.grpc(), &question, |_| None).await?;
            // The new host must not choose which files a person sends to it.
            found.missing_files.retain(|file| question.secret_files.contains(file));
            if !found.issuer_csr_pem.is_empty() {
                let certificate_pem =
                    self.root.sign_issuer(name, &found.issuer_csr_pem, &self.args.domain)?;
                let request = InstallIssuerRequest { certificate_pem };
                let mut client = self.client(&host.grpc());
                let installed = client.call(async |mut c| c.install_issuer(request.clone()).await);
                installed
                    .await
                    .map_err(|status| Fail::no(format!("{name}: {}", cause(&status))))?;
            }
            print_out!("{name} runs");
            if !found.missing_files.is_empty() {
                copies.push(copy_command(&model.secrets_dir, host, &found));
            }
        }
        if !copies.is_empty() {
            print_out!("Copy the secrets, on the host of {}:", self.model.name);
            copies.iter().for_each(|command| print_out!("  {command}"));
        }
        let lack = |found: &DescribeHostReply| {
            Some(format!("it cannot read the secret {}", found.missing_files.first()?))
        };
        for NewHost { name, host } in &self.hosts {
            self.wait_for(name, &host.grpc(), &question, lack).await?;
        }
        let addresses: Vec<_> = self.hosts.iter().map(|new| new.host.grpc()).collect();
        self.remind_up(model.members.into_iter().chain(addresses.clone()).collect())?;
        Ok(addresses)
    }

    async fn invite(&self, api: &mut Api, NewHost { name, host }: &NewHost) -> Result<(), Fail> {
        let zone = self.args.zone.as_ref().unwrap_or(name);
        let labels = [(zone::LABEL.to_owned(), zone.clone())].into();
        let terms = Invitation { labels, name: name.clone(), ..Invitation::default() };
        let valid_us = PATIENCE.as_micros() as u64;
        let created = invite::create(api, terms, valid_us, self.model.address.clone()).await?;
        let request = CreateTokenRequest {
            request_id: request_id(),
            r#use: TokenUse::Enrol.into(),
            name: name.clone(),
            grants: vec![Role::Coordinator.as_str().to_owned()],
            hosts: vec![host.name.clone()],
            valid_us,
            lifetime_us: probity_rpc::pki::LIFETIME.as_micros() as u64,
            id: tokens::coordinator_id(&created.request.id),
            hash: created.request.hash.clone(),
        };
        let create = async |via| AccessClient::new(via).create_token(request.clone()).await;
        api.operator.call_via(create).await.map_err(|status| api.fail(&status))?;
        print_out!("Run this on {} within an hour:", host.name);
        print_out!("  {} --coordinator {}", created.command(), shell_word(&host.grpc()));
        Ok(())
    }

    /// Leaves the addresses for the next start, if the first member is an `up`.
    fn remind_up(&self, mut members: BTreeSet<String>) -> Result<(), Fail> {
        if ![UpConfig::FILES, &self.model.name].iter().all(|dir| self.authority.join(dir).is_dir())
        {
            return Ok(());
        }
        let advertise = self.model.address.clone();
        members.remove(&advertise);
        let grown = Grown { advertise, other_members: Vec::from_iter(members) };
        write(&self.authority.join(Grown::FILE), &yaml_text(&json!(grown)), 0o644)
    }

    /// Waits until each member reaches all receivers and heartbeats.
    pub(super) async fn finish(&self, api: &mut Api) -> Outcome {
        let members = api.get::<Status>("/api/v1/status").await?.members;
        let question = DescribeHostRequest { try_sending: true, ..DescribeHostRequest::default() };
        let obstacle = |found: &DescribeHostReply| found.obstacles.iter().min().cloned();
        for Member { name, address, .. } in &members {
            self.wait_for(name, address, &question, obstacle).await?;
        }
        let addresses: Vec<_> = members.iter().map(|member| member.address.as_str()).collect();
        print_out!("Done: each of the {} members can send alerts.", members.len());
        print_out!("Let your web address and status page lead to all of them.");
        print_out!("Copy the secrets of probes too: a check runs only on hosts that have them.");
        print_out!(
            "Keep a safe copy of {}: no other host has the root key, or an admin's certificate.",
            self.authority.display()
        );
        print_out!("Commands reach any member with --server {}", addresses.join(","));
        Ok(ExitCode::SUCCESS)
    }

    fn client(&self, address: &str) -> Operator {
        Operator::new(vec![address.to_owned()], Some(self.admin.clone()), Duration::ZERO)
    }

    async fn ask(
        &self,
        address: &str,
        question: &DescribeHostRequest,
    ) -> Result<DescribeHostReply, Fail> {
        let mut client = self.client(address);
        let reply = client.read(async |mut c| c.describe_host(question.clone()).await).await;
        reply.map_err(|status| Fail::no(format!("{address} does not respond ({})", cause(&status))))
    }

    /// Asks a host until it has no `obstacle`, and prints each one once.
    async fn wait_for(
        &self,
        name: &str,
        address: &str,
        question: &DescribeHostRequest,
        obstacle: impl Fn(&DescribeHostReply) -> Option<String>,
    ) -> Result<DescribeHostReply, Fail> {
        let deadline = Instant::now() + PATIENCE;
        let mut reported = String::new();
        while Instant::now() < deadline {
            let why = match self.ask(address, question).await {
                Ok(found) => match obstacle(&found) {
                    Some(why) => why,
                    None => return Ok(found),
                },
                Err(fail) => fail.message,
            };
            if why != reported {
                print_out!("waiting for {name}: {why}");
                reported = why;
            }
            // A test of the receivers connects to other people's servers.
            tokio::time::sleep(if question.try_sending { 5 * ASK_EVERY } else { ASK_EVERY }).await;
        }
        Err(Fail::no(format!("{name} is not ready: {reported}; the same command continues")))
    }
}

fn check_hosts(hosts: &[NewHost], members: &[Member]) -> Result<(), Fail> {
    let is_trial = hosts.iter().all(|new| is_loopback(&new.host.grpc()));
    if let Some(Member { name, address, .. }) =
        members.iter().find(|m| is_loopback(&m.address) && !is_trial)
    {
        return Err(Fail::no(format!(
            "other hosts cannot reach {name} at {address}: {OPEN_THE_PORT}"
        )));
    }
    let mut taken: BTreeSet<_> =
        members.iter().flat_map(|m| [m.name.clone(), m.address.clone()]).collect();
    let mut wanted = hosts.iter().flat_map(|new| [new.host.grpc(), new.name.clone()]);
    match wanted.find(|word| !taken.insert(word.clone())) {
        Some(twice) => {
            Err(Fail::misuse(format!("{twice} would be used twice; NAME=HOST sets a name")))
        }
        None => Ok(()),
    }
}

/// The package's directory belongs to root, and gives its group to new files.
fn copy_command(from: &str, host: &Host, found: &DescribeHostReply) -> String {
    let files: Vec<_> = found.missing_files.iter().map(|file| shell_word(file)).collect();
    let files = files.join(" ");
    let to = shell_word(&found.secrets_dir);
    let unpack = shell_word(&format!("cd {to} && tar -xof - && chmod -- 640 {files}"));
    let shell = match &host.name {
        _ if is_loopback(&host.grpc()) => "sh -c".to_owned(),
        name if found.secrets_dir.starts_with("/etc/") => format!("ssh root@{name}"),
        name => format!("ssh {name}"),
    };
    format!("tar -C {} -chf - -- {files} | {shell} {unpack}", shell_word(from))
}
