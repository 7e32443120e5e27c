//! Shows that what `up TARGET` has added works: sends a test message, and drills the new probes.
//!
//! A failure here is only reported. The monitoring goes on, and the user can edit the files.

use std::path::Path;
use std::time::{Duration, Instant};

use probity_api::{Drill, DrillOutcome, Object};
use probity_proto::ResourceKind;
use probity_rpc::v1::{StartDrillRequest, TestReceiverReply, TestReceiverRequest};

use super::deletion::delete;
use super::screen::{CommandHints, ROWS_MAX};
use crate::Fail;
use crate::client::api::{Api, request_id};
use crate::cmd::chaos::drill;
use crate::cmd::probes::add::{Added, AddedReceiver};
use crate::render::output::{print_err, print_out};

const DRILL_TIMEOUT: Duration = Duration::from_secs(300);

/// Whether a note of `apply` asks for a test that [`send_messages`] is about to make.
pub(super) fn settles(added: &Added, note: &str) -> bool {
    added
        .receivers
        .iter()
        .any(|one| note.contains(&format!("receiver test {} -n default`", one.name)))
}

/// Tests the receivers of `--notify`. If one works, it replaces each earlier one that has failed
/// its first test and fails again: the user has repeated the command with a corrected URL.
pub(super) async fn send_messages(api: &mut Api, added: &Added, data_dir: &Path) {
    let mark = |receiver: &AddedReceiver| data_dir.join(format!("failed-test-{}", receiver.name));
    let mut has_working = false;
    for receiver in &added.receivers {
        let service = receiver.service;
        let TestReceiverReply { accepted, status, error, .. } = match test(api, receiver).await {
            Ok(reply) => reply,
            Err(fail) => {
                print_err!("warning: could not test {service}: {}", fail.message);
                print_err!("  Later, run: probity receiver test {}", receiver.name);
                continue;
            }
        };
        if accepted {
            has_working = true;
            let _ = std::fs::remove_file(mark(receiver));
            print_out!("Sent a test message to {service}.");
            if !error.is_empty() {
                print_err!("warning: check that it has arrived; {error}");
            }
            continue;
        }
        if receiver.created {
            let _ = std::fs::write(mark(receiver), "");
        }
        print_err!(
            "warning: the test message did not reach {service}, so alerts will not: {error}"
        );
        print_err!("  {}", receiver.format.advice(status));
        print_err!("  Then repeat this command, with the right --notify or --format.");
        if status == 0
            && let Some(name) = receiver.proxy_variable
        {
            print_err!(
                "  {name} is set, but receivers do not use it. If {service} needs a proxy, write \
                 `proxy: {{url: http://HOST:PORT}}` beside the secret in {}.",
                receiver.file
            );
        }
    }
    for earlier in &added.earlier_receivers {
        let AddedReceiver { name, service, file, .. } = earlier;
        let is_suspect = has_working && std::fs::remove_file(mark(earlier)).is_ok();
        if !is_suspect || !test(api, earlier).await.is_ok_and(|reply| !reply.accepted) {
            print_out!("Alerts also go to {service}, by {file}.");
        } else if let Err(fail) = retire(api, earlier).await {
            print_err!("warning: receiver {name} fails, but cannot be removed: {}", fail.message);
        } else {
            print_out!("Removed receiver {name}, whose test failed again; see {file}.off.");
        }
    }
    if let Some(line) = added.other_receivers_line() {
        print_out!("{line}");
    }
}

/// An error says nothing about the receiver.
async fn test(api: &mut Api, receiver: &AddedReceiver) -> Result<TestReceiverReply, Fail> {
    let request = TestReceiverRequest {
        request_id: request_id(),
        namespace: api.namespace.clone(),
        name: receiver.name.clone(),
    };
    api.call(async |mut c| c.test_receiver(request.clone()).await).await
}

async fn retire(
    api: &mut Api,
    AddedReceiver { name, file, .. }: &AddedReceiver,
) -> Result<(), Fail> {
    delete(api, ResourceKind::Route, name).await?;
    delete(api, ResourceKind::Receiver, name).await?;
    std::fs::rename(file, format!("{file}.off")).map_err(|e| Fail::no(format!("{file}: {e}")))
}

/// The named probes whose drill is out of date: it was interrupted, or did not know a new receiver.
async fn find_outdated(api: &mut Api, added: &Added) -> Vec<String> {
    let mut names: Vec<String> = added.probes.iter().map(|probe| probe.name.clone()).collect();
    if names.is_empty() {
        return names;
    }
    names.sort();
    let has_new_receiver = added.receivers.iter().any(|one| one.created);
    let mut drills = drill::read(api, &names).await.unwrap_or_default();
    drills.retain(|drill| has_new_receiver || drill.status.result.is_none());
    drills.into_iter().map(|drill| drill.metadata.name).collect()
}

/// Drills the first new probes whose targets work, and prints one line with the result.
pub(super) async fn drill(api: &mut Api, added: &Added, hints: &CommandHints, web: &str) {
    let outdated = find_outdated(api, added).await;
    let working = added
        .probes
        .iter()
        .filter(|probe| probe.up.unwrap_or_else(|| outdated.contains(&probe.name)))
        .filter(|probe| !probe.target.starts_with("domain:"));
    let mut names: Vec<String> = working.clone().take(ROWS_MAX).map(|p| p.name.clone()).collect();
    names.sort();
    let Some(first) = names.first() else { return };
    print_out!("Simulating failures on copies of the new probes; nothing is broken or sent.");
    let drills = match run_drills(api, &names).await {
        Ok(drills) => drills,
        Err(fail) => return print_err!("warning: the drill has no result: {}", fail.message),
    };
    let count = |outcome| drills.iter().map(|drill| drill.status.count(&outcome)).sum::<usize>();
    let all: usize = drills.iter().map(|drill| drill.status.shown()).sum();
    let paged = count(DrillOutcome::Paged);
    let unknown = match all - paged - count(DrillOutcome::Gap) - count(DrillOutcome::Accepted) {
        0 => String::new(),
        1 => ", and 1 is unknown".to_owned(),
        unknown => format!(", and {unknown} are unknown"),
    };
    let which =
        if working.count() > ROWS_MAX { format!(" of {ROWS_MAX} probes") } else { String::new() };
    print_out!("Drill{which}: {paged} of {all} failure modes would page{unknown}.   {web}");
    if paged < all {
        let gaps =
            drills.iter().max_by_key(|d| d.status.shown() - d.status.count(&DrillOutcome::Paged));
        let name = gaps.map_or(first, |drill| &drill.metadata.name);
        print_out!("  {}    # suggested fixes", hints.of(&format!("describe drill {name}")));
    }
}

async fn run_drills(api: &mut Api, names: &[String]) -> Result<Vec<Object<Drill>>, Fail> {
    // The drill of an interrupted start may still run. If none does, the abort is refused.
    let _ = drill::abort(api, names.to_vec(), 0).await;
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
