//! Shows that what `up TARGET` has added works: sends a test message, and drills the new probes.
//!
//! A failure here is only reported. The monitoring goes on, and the user can edit the files.

use std::time::{Duration, Instant};

use probity_api::{Drill, DrillOutcome, Object};
use probity_rpc::v1::{StartDrillRequest, TestReceiverRequest};

use super::screen::{CommandHints, ROWS_MAX};
use crate::Fail;
use crate::api::{Api, request_id};
use crate::cmd::add::{Added, AddedReceiver};
use crate::cmd::drill;
use crate::output::{print_err, print_out};

const DRILL_TIMEOUT: Duration = Duration::from_secs(300);

/// Whether a note of `apply` asks for a test that [`send_messages`] is about to make.
pub(super) fn settles(added: &Added, note: &str) -> bool {
    added
        .receivers
        .iter()
        .any(|one| note.contains(&format!("receiver test {} -n default`", one.name)))
}

pub(super) async fn send_messages(api: &mut Api, added: &Added, hints: &CommandHints) {
    for AddedReceiver { name, service, .. } in &added.receivers {
        let namespace = api.namespace.clone();
        let request =
            TestReceiverRequest { request_id: request_id(), namespace, name: name.clone() };
        let error = match api.call(async |mut c| c.test_receiver(request.clone()).await).await {
            Ok(reply) if reply.accepted => {
                print_out!("Sent a test message to {service}.");
                continue;
            }
            Ok(reply) => reply.error,
            Err(fail) => fail.message,
        };
        print_err!(
            "warning: the test message did not reach {service}, so alerts will not: {error}"
        );
        let test = hints.of(&format!("receiver test {name}"));
        print_err!("  correct the URL in the folder for secrets, then run: {test}");
    }
}

/// Drills the first new probes whose targets work, and prints one line with the result.
pub(super) async fn drill(api: &mut Api, added: &Added, hints: &CommandHints, web: &str) {
    let working = added.probes.iter().filter(|probe| probe.up == Some(true));
    let mut names: Vec<String> = working.clone().take(ROWS_MAX).map(|p| p.name.clone()).collect();
    names.sort();
    let Some(first) = names.first() else { return };
    print_out!("Showing failures to copies of the new probes; nothing is broken or sent.");
    let drills = match run_drills(api, &names).await {
        Ok(drills) => drills,
        Err(fail) => return print_err!("warning: the drill has no result: {}", fail.message),
    };
    let count = |outcome| drills.iter().map(|drill| drill.status.count(&outcome)).sum::<usize>();
    let all: usize = drills.iter().map(|drill| drill.status.shown()).sum();
    let paged = count(DrillOutcome::Paged);
    let unknown = match all - paged - count(DrillOutcome::Gap) - count(DrillOutcome::Accepted) {
        0 => String::new(),
        unknown => format!(", and {unknown} are unknown"),
    };
    let which =
        if working.count() > ROWS_MAX { format!(" of {ROWS_MAX} probes") } else { String::new() };
    print_out!("Drill{which}: {paged} of {all} ways to fail would reach you{unknown}.   {web}");
    if paged < all {
        let gaps =
            drills.iter().max_by_key(|d| d.status.shown() - d.status.count(&DrillOutcome::Paged));
        let name = gaps.map_or(first, |drill| &drill.metadata.name);
        print_out!("  {}    # what closes the gaps", hints.of(&format!("describe drill {name}")));
    }
}

async fn run_drills(api: &mut Api, names: &[String]) -> Result<Vec<Object<Drill>>, Fail> {
    let request = StartDrillRequest {
        request_id: request_id(),
        namespace: api.namespace.clone(),
        probes: names.to_vec(),
        quick: true,
        deliver: "none".to_owned(),
        ..StartDrillRequest::default()
    };
    api.call(async |mut c| c.start_drill(request.clone()).await).await?;
    let deadline = Instant::now() + DRILL_TIMEOUT;
    loop {
        tokio::time::sleep(drill::READ_EVERY).await;
        let drills = drill::read(api, names).await?;
        if drills.iter().all(|drill| drill.status.result.is_some()) || Instant::now() > deadline {
            return Ok(drills);
        }
    }
}
