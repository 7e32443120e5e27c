//! The command `join`: enrols this host, writes the usual configuration files, and starts the usual
//! servers from them. The same command later continues with what it finds.

pub(crate) mod args;
mod configuration;
mod home;
mod report;
mod service;

use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

use probity_core::tokens;
use probity_prober::ProberConfig;
use probity_proto::commands::ALLOWED_MAX;
use probity_rpc::access::Role;
use probity_rpc::client::{Operator, cause};
use probity_rpc::enrol::JoinToken;
use probity_rpc::tls::{TlsError, TlsFiles};
use probity_rpc::v1::{DescribeHostRequest, DescribeZoneRequest, EnrolReply};

use super::member_host::Host;
use crate::args::{JoinArgs, ProberArgs, ServerArgs};
use crate::cmd::access::ca::{enrol_with, write};
use crate::cmd::servers::server;
use crate::render::output::{print_err, print_out};
use crate::{Fail, Outcome, exit};
use home::{Home, TOKEN_ID};

const PATIENCE: Duration = Duration::from_secs(10);

pub(crate) async fn run(args: JoinArgs) -> Outcome {
    if args.allow_command.len() > ALLOWED_MAX {
        return Err(Fail::misuse(format!("give --allow-command at most {ALLOWED_MAX} times")));
    }
    let token = args.token.as_deref().map(JoinToken::parse).transpose().map_err(Fail::misuse)?;
    let member = args.coordinator.as_deref().map(|text| Host::parse(text, 0)).transpose()?;
    let roles: &[Role] =
        if member.is_some() { &[Role::Coordinator, Role::Prober] } else { &[Role::Prober] };
    probity_rpc::crypto::install();
    let home = Home::choose(args.data_dir.as_deref())?;
    let mut enrolled = None;
    if let Some(token) = &token {
        for role in roles {
            home.check_is_free(*role, token)?;
        }
        if let Some(host) = &member {
            prepare_coordinator(&home, &args, token, host).await?;
        }
        enrolled = enrol(&home, Role::Prober, &args, token).await?;
    } else {
        check_has_joined(&home)?;
    }
    let config = configuration::write_prober(&home, &args, enrolled)?;
    if home == Home::Package {
        let started = Instant::now();
        service::start(roles)?;
        return report::print(&config, started).await;
    }
    print_out!(
        "Running from {}. Ctrl-C stops, and the same command continues.",
        home.etc().display()
    );
    // Faults find a prober, and spare its coordinators, by this command line (rule R8). The token
    // also leaves the list of processes.
    let mut prober = Command::new(std::env::current_exe().map_err(|e| Fail::of(exit::NO, &e))?);
    prober.arg0("probity").args(["prober", "--joined", "--config"]).arg(home.config(Role::Prober));
    Err(Fail::of(exit::NO, &prober.env_remove("PROBITY_JOIN_TOKEN").exec()))
}

/// Runs the prober of a joined host, and its coordinator if it has one.
pub(crate) async fn serve(args: ProberArgs) -> Outcome {
    let config = ProberConfig::load(&args.server.config, false).map_err(Fail::misuse)?;
    let member = args.server.config.with_file_name("coordinator.yaml");
    server::begin("warn", &server::otel("probity-prober", &config.name)?);
    let started = Instant::now();
    let prober = server::prober(args);
    let coordinator = async {
        if !member.exists() {
            return Ok(ExitCode::SUCCESS);
        }
        server::coordinator(ServerArgs { config: member, check: false, insecure: false }).await
    };
    // The prober goes on without a server, so a failed report does not end it.
    let report = async {
        if let Err(fail) = report::print(&config, started).await {
            print_out!("{}", fail.message);
        }
        std::future::pending().await
    };
    tokio::select! {
        ended = futures_util::future::try_join(prober, coordinator) => Ok(ended?.0),
        never = report => never,
    }
}

/// Gets a certificate, unless this token has already brought one that is still valid.
async fn enrol(
    home: &Home,
    role: Role,
    args: &JoinArgs,
    token: &JoinToken,
) -> Result<Option<EnrolReply>, Fail> {
    let _user = home.act_as_server()?;
    let files = home.tls(role);
    let id = token.token.split('.').next().unwrap_or_default();
    server::complete_renewal(Some(&files))?;
    let is_used = std::fs::read_to_string(files.path(TOKEN_ID)).is_ok_and(|used| used == id);
    // A prober whose host becomes a coordinator keeps its name and its zone.
    let stays = role == Role::Prober && args.coordinator.is_some();
    if (is_used || stays) && !files.needs_enrolment() {
        return Ok(None);
    }
    let host = probity_os::host_name();
    let name = args.name.as_deref().or(host.split('.').next()).unwrap_or_default();
    let reply = match enrol_with(std::slice::from_ref(&args.url), token, name, &files).await {
        Ok(reply) => reply,
        Err(fail) if fail.code == exit::NO && role == Role::Prober => {
            return keep_certificate(args, &files, fail).await.map(|()| None);
        }
        Err(fail) => return Err(fail),
    };
    write(&files.path(TOKEN_ID), id, 0o644)?;
    Ok(Some(reply))
}

fn check_has_joined(home: &Home) -> Result<(), Fail> {
    let files = home.tls(Role::Prober);
    if !files.path(TOKEN_ID).exists() {
        return Err(Fail::misuse(format!(
            "a token is required, because {} has no certificate of an earlier join: use the line \
             from `probity invite`",
            files.dir.display()
        )));
    }
    match files.after_renewal().own() {
        // The prober waits for its clock.
        Ok(_) | Err(TlsError::NotYet { .. }) => Ok(()),
        Err(error) => Err(Fail::of(exit::NO, &error)),
    }
}

/// Lets a host continue after a rejected token, if the server still accepts its certificate.
async fn keep_certificate(args: &JoinArgs, files: &TlsFiles, rejection: Fail) -> Result<(), Fail> {
    let name = match files.own() {
        Ok(own) if args.name.as_ref().is_none_or(|name| *name == own.name) => own.name,
        Err(expired @ TlsError::Expired { .. }) => {
            return Err(Fail::no(format!("{expired}; {}", rejection.message)));
        }
        Ok(_) | Err(_) => return Err(rejection),
    };
    let mut server = Operator::new(vec![args.url.clone()], Some(files.clone()), PATIENCE);
    if server.read(async |mut c| c.describe_zone(DescribeZoneRequest {}).await).await.is_err() {
        return Err(rejection);
    }
    print_err!(
        "note: the token was not used: this host has already joined as {name}, and keeps its zone \
         and labels (to change them: `probity invite --zone ZONE --name {name}`)"
    );
    Ok(())
}

async fn prepare_coordinator(
    home: &Home,
    args: &JoinArgs,
    invitation: &JoinToken,
    host: &Host,
) -> Result<(), Fail> {
    let (id, secret) = invitation.token.split_once('.').unwrap_or_default();
    let token = format!("{}.{secret}", tokens::coordinator_id(id));
    let token = JoinToken { token, ..invitation.clone() };
    let enrolled = enrol(home, Role::Coordinator, args, &token).await.map_err(|mut fail| {
        if fail.code == exit::UNREACHABLE {
            fail.message += "; members need a direct connection: open that port, or restart \
                `probity up` with an --advertise that this host reaches";
        }
        fail
    })?;
    // A member must start again while the first host is down.
    if enrolled.is_none() && home.config(Role::Coordinator).exists() {
        return Ok(());
    }
    let mut first =
        Operator::new(vec![args.url.clone()], Some(home.tls(Role::Coordinator)), PATIENCE);
    let model = first.read(async |mut c| c.describe_host(DescribeHostRequest::default()).await);
    let model = model.await.map_err(|status| {
        Fail::new(exit::UNREACHABLE, format!("cannot get the settings: {}", cause(&status)))
    })?;
    configuration::write_coordinator(home, host, model)
}
