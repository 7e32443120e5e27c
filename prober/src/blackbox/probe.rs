//! Runs one probe of a module, with the procedure that its type needs.

use std::time::Duration;

use probity_dns::Family;
use probity_error::Error;
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::{CheckSpec, NetOptions, Reason};
use probity_resources::Problem;
use probity_resources::blackbox::{Ip, Prober};
use tokio::time::{Instant, timeout_at};

use super::config::Loaded;
use super::findings::{Address, Findings, Notes};
use super::module::{self, ProbeRequest};
use super::procedures::dialogue::{Dialogue, Socket};
use super::procedures::http::{self, HttpProcedure};
use super::procedures::websocket::WebsocketProcedure;
use super::target;
use crate::kinds;
use crate::run::phases::Phases;
use crate::run::{ProbeContext, Procedure, RunInfo, RunResult};

/// Runs a probe. A module that cannot run gives a failed result.
pub(super) async fn run(
    context: &ProbeContext,
    loaded: &Loaded,
    asked: &ProbeRequest<'_>,
    started_at_us: i64,
) -> (RunResult, Findings) {
    let (mut result, mut findings) = run_module(context, loaded, asked, started_at_us).await;
    let prober = &asked.module.prober;
    if result.phases.is_empty()
        && let Some((host, ip)) = target::host(prober, asked.target)
    {
        Box::pin(add_lookup(context, host, ip, asked.timeout_us, &mut result)).await;
    }
    if matches!(prober, Prober::Tcp(_))
        && result.peer.is_empty()
        && target::split_port(asked.target).is_none()
    {
        findings.address = Address::Unknown;
    }
    (result, findings)
}

/// Looks up the target of a probe that could not begin because of its module or its port.
/// blackbox_exporter finds such mistakes after the lookup, so its metrics have the address.
async fn add_lookup(
    context: &ProbeContext,
    host: &str,
    ip: Ip,
    timeout_us: u64,
    result: &mut RunResult,
) {
    let family = match (ip.fallback, ip.v4) {
        (true, _) => Family::Any,
        (false, true) => Family::V4,
        (false, false) => Family::V6,
    };
    let (net, deadline) =
        (NetOptions::default(), Instant::now() + Duration::from_micros(timeout_us));
    let mut phases = Phases::start();
    phases.begin("resolve");
    let lookup = context.resolvers.lookup(host, family, &net, deadline);
    if let Ok(Ok(found)) = timeout_at(deadline, lookup).await
        && let Some(preferred) = found.iter().min_by_key(|address| address.is_ipv4() != ip.v4)
    {
        result.peer = preferred.ip().to_string();
    }
    (result.duration, result.phases) = phases.finish();
}

async fn run_module(
    context: &ProbeContext,
    loaded: &Loaded,
    asked: &ProbeRequest<'_>,
    started_at_us: i64,
) -> (RunResult, Findings) {
    let failed = |reason, message| RunResult { reason, message, ..RunResult::default() };
    if !asked.module.problems.is_empty() {
        let problems: Vec<String> = asked.module.problems.iter().map(Problem::to_string).collect();
        return (failed(Reason::Unsupported, problems.join("; ")), Findings::default());
    }
    let notes = Notes::default();
    let running = async {
        let spec = module::build_check(context.secrets(), asked).await?;
        let hidden = module::secret_redactor(&asked.module.prober, &spec);
        let procedure = procedure(context, loaded, &asked.module.prober, &spec, &notes).await?;
        let check = format!("blackbox/{}", asked.name);
        let info =
            RunInfo { check: &check, started_at_us, hidden: Some(&hidden), ..RunInfo::default() };
        Ok(kinds::run_with(context, &spec, &info, procedure.as_deref().map(|p| p as _)).await)
    };
    let result =
        running.await.unwrap_or_else(|e: Error| failed(Reason::ProberError, e.to_string()));
    let mut findings = notes.into_findings();
    if let Prober::Http(module) = &asked.module.prober {
        http::conclude(module, &result, &mut findings);
    }
    (result, findings)
}

/// Returns `None` for DNS, ICMP and gRPC, which run as the check of a Probe does.
async fn procedure<'p>(
    context: &ProbeContext,
    loaded: &'p Loaded,
    prober: &'p Prober,
    spec: &'p CheckSpec,
    notes: &'p Notes,
) -> Result<Option<Box<dyn Procedure + Send + 'p>>, Error> {
    let kind = spec.kind.as_ref().and_then(|kind| kind.kind.as_ref());
    Ok(Some(match (prober, kind) {
        (Prober::Http(module), Some(Kind::Http(check))) => Box::new(HttpProcedure {
            module,
            check,
            body: module::body(module).await?,
            token_tls: module::token_tls(context.secrets(), module).await?,
            programs: &loaded.programs,
            notes,
        }),
        (Prober::Tcp(module), Some(Kind::Tcp(check))) => {
            Box::new(Dialogue { socket: Socket::Tcp, module, check, notes })
        }
        (Prober::Unix(module), Some(Kind::Tcp(check))) => {
            Box::new(Dialogue { socket: Socket::Unix, module, check, notes })
        }
        (Prober::Websocket(module), Some(Kind::Websocket(check))) => {
            Box::new(WebsocketProcedure { module, check, notes })
        }
        (Prober::Dns(_) | Prober::Icmp(_) | Prober::Grpc(_), _) => return Ok(None),
        (Prober::Http(_) | Prober::Tcp(_) | Prober::Unix(_) | Prober::Websocket(_), _) => {
            return Err(
                format!("the check of this {} module has another kind", prober.label()).into()
            );
        }
    }))
}
