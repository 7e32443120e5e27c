//! The command `halt`: ends all faults immediately.

use std::process::ExitCode;

use probity_rpc::v1::{HaltRequest, LiftHaltRequest};
use serde_json::json;

use crate::Outcome;
use crate::args::{Format, HaltArgs};
use crate::client::api::{Api, request_id};
use crate::render::cells::seconds;
use crate::render::output::{print_json, print_out};

pub(crate) async fn run(api: &mut Api, args: HaltArgs, format: Format) -> Outcome {
    if args.command.is_some() {
        let request = LiftHaltRequest { request_id: request_id() };
        api.call(async |mut c| c.lift_halt(request.clone()).await).await?;
        print_out!("halt lifted: faults may start again");
        return Ok(ExitCode::SUCCESS);
    }
    let request = HaltRequest { request_id: request_id(), reason: args.reason };
    let mut reply = api.call(async |mut c| c.halt(request.clone()).await).await?;
    // The first coordinator can be cut off from the leader, or have a full disk. Another
    // coordinator may still be able to commit the halt. If not, it at least notifies its own
    // probers.
    for mut other in api.operator.others() {
        if reply.committed {
            break;
        }
        if let Ok(there) = other.call(async |mut c| c.halt(request.clone()).await).await {
            reply.committed = there.committed;
            // A prober that looks for the leader is known to several coordinators.
            reply.probers_told = reply.probers_told.max(there.probers_told);
            reply.all_ended_by_us = reply.all_ended_by_us.max(there.all_ended_by_us);
        }
    }
    let left = (reply.all_ended_by_us - jiff::Timestamp::now().as_microsecond()).max(0);
    if format == Format::Json {
        print_json(&json!({
            "committed": reply.committed,
            "probersTold": reply.probers_told,
            "allEndedWithinSeconds": left as f64 / 1e6,
        }));
    } else {
        let committed = if reply.committed {
            "committed"
        } else {
            "NOT committed yet: there is no quorum; it will be committed when the quorum is back"
        };
        print_out!("halt: {committed}; {} probers notified", reply.probers_told);
        let condition = if reply.committed {
            "even on probers that cannot be reached"
        } else {
            "unless an unreachable leader renews their leases"
        };
        print_out!("all faults end within {}, {condition}", seconds(left as f64 / 1e6));
        print_out!("`probity halt lift` allows faults to start again");
    }
    Ok(ExitCode::SUCCESS)
}
