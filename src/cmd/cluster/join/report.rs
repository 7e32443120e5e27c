//! Says that the prober has joined, and which checks work from its zone.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use probity_prober::ProberConfig;
use probity_proto::zone;
use probity_rpc::client::{Operator, cause};
use probity_rpc::v1::{DescribeZoneReply, DescribeZoneRequest, FailingChecks};

use crate::render::output::print_out;
use crate::{Fail, Outcome, exit};

/// Enough for a first run of the checks that run each minute.
const PATIENCE: Duration = Duration::from_secs(75);
const ASK_EVERY: Duration = Duration::from_secs(1);
/// A restarted prober replaces its old stream within this time, also on a wide network.
const TAKEOVER: Duration = Duration::from_secs(20);

/// `started` is a moment before the start of the prober.
pub(super) async fn print(config: &ProberConfig, started: Instant) -> Outcome {
    let ProberConfig { name, coordinators, tls, labels, .. } = config;
    let zone = zone::shown(labels.get(zone::LABEL).map_or("", String::as_str));
    let mut server = Operator::new(coordinators.clone(), tls.clone(), Duration::ZERO);
    let deadline = Instant::now() + PATIENCE;
    let mut found: Option<DescribeZoneReply> = None;
    let mut obstacle = "see its log".to_owned();
    while Instant::now() < deadline && found.as_ref().is_none_or(|found| found.pending > 0) {
        tokio::time::sleep(ASK_EVERY).await;
        match server.read(async |mut c| c.describe_zone(DescribeZoneRequest {}).await).await {
            Ok(reply) if Duration::from_micros(reply.connected_for_us) > started.elapsed() => {
                obstacle = "another process works under this name; on a copy of a host, join with \
                            a new invitation and --name"
                    .to_owned();
                if started.elapsed() > TAKEOVER {
                    break;
                }
            }
            Ok(reply) if reply.is_placed => {
                if found.is_none() {
                    let next = if reply.pending > 0 { " Waiting for its first runs." } else { "" };
                    print_out!("{name} has joined the zone {zone}.{next}");
                }
                found = Some(reply);
            }
            Ok(_) => {}
            Err(status) => obstacle = cause(&status),
        }
    }
    let found = found.ok_or_else(|| {
        Fail::new(
            exit::UNREACHABLE,
            format!("{name} is not connected, and keeps trying: {obstacle}"),
        )
    })?;
    print_checks(&found);
    Ok(ExitCode::SUCCESS)
}

fn print_checks(found: &DescribeZoneReply) {
    if !found.sick_reason.is_empty() {
        print_out!("Its runs do not count, because it is unhealthy: {}.", found.sick_reason);
    }
    match found.working {
        0 if found.pending == 0 && found.down.is_none() && found.not_counted.is_none() => {
            print_out!("No check runs in this zone yet: see `probity zones` on the server.");
        }
        1 => print_out!("1 check works from here."),
        count => print_out!("{count} checks work from here."),
    }
    if let Some(checks) = &found.not_counted {
        let verb = if checks.count == 1 { "does" } else { "do" };
        print_out!("{} {verb} not, and {verb} not count here: {}.", checks.count, list(checks));
    }
    if let Some(checks) = &found.down {
        print_out!("Failing here, which counts: {}.", list(checks));
    }
    if found.pending > 0 {
        print_out!("{} more will run later: see `probity zones` on the server.", found.pending);
    }
}

fn list(FailingChecks { count, first }: &FailingChecks) -> String {
    match (*count as usize).saturating_sub(first.len()) {
        0 => first.join(", "),
        more => format!("{} and {more} more", first.join(", ")),
    }
}
