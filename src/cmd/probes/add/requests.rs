//! Lets `add` ask `up` to run the resources that it has added, and learn the result.
//!
//! A plain `up` does not restore a deleted resource while its file is unchanged. So `add` leaves a
//! request with the names in the data directory, and `up` writes the result into that file. A
//! stopped `up` finds the request at its next start. `edit` sends a request without names, to wait
//! for a reload.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use data_encoding::HEXLOWER;
use probity_resources::owned_slo;
use probity_rpc::v1::ApplyReply;
use serde::{Deserialize, Serialize};

use crate::Fail;
use crate::cmd::access::ca;
use crate::render::output::print_err;

const PREFIX: &str = "add-request-";
/// A request has up to 1,000 names.
const FILE_BYTES_MAX: u64 = 1 << 20;
/// Additional requests wait for a later reload.
const REQUESTS_MAX: usize = 10_000;
const POLL_EVERY: Duration = Duration::from_millis(500);
/// How long `add` waits, and `up` keeps a result.
const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Serialize, Deserialize)]
struct Request {
    names: Vec<String>,
    state: State,
}

#[derive(PartialEq, Serialize, Deserialize)]
enum State {
    New,
    /// The reload has failed. The request still counts for the next one.
    Rejected(String),
    /// The reload has left out a requested resource.
    Skipped(String),
    Applied,
}

fn read(path: &Path) -> Option<Request> {
    serde_json::from_str(&probity_input::text::read_file(path, FILE_BYTES_MAX).ok()?).ok()
}

fn write(path: &Path, request: &Request) -> Result<(), Fail> {
    // root can add a probe to the `up` of a service's user.
    ca::write(path, &serde_json::to_string(request).unwrap_or_default(), 0o644)
}

fn create(data_dir: &Path, names: &[String]) -> Result<PathBuf, Fail> {
    let id = HEXLOWER.encode(&probity_rpc::enrol::secret_hash(&names.join(" "))[..8]);
    let path = data_dir.join(format!("{PREFIX}{id}.json"));
    write(&path, &Request { names: names.to_vec(), state: State::New })?;
    Ok(path)
}

/// Leaves a request if an `up` of this user has applied files to this directory.
pub(crate) fn leave(data_dir: &Path, names: &[String]) {
    let list = data_dir.join("applied-resources").symlink_metadata();
    if !names.is_empty()
        && list.is_ok_and(|list| list.uid() == nix::unistd::geteuid().as_raw())
        && let Err(fail) = create(data_dir, names)
    {
        print_err!("warning: `up` will not restore a deleted probe: {}", fail.message);
    }
}

/// Waits until the running `up` has the resources.
pub(crate) async fn send(data_dir: &Path, names: &[String]) -> Result<(), Fail> {
    let path = create(data_dir, names)?;
    let began = Instant::now();
    while began.elapsed() < TIMEOUT {
        tokio::time::sleep(POLL_EVERY).await;
        match read(&path).map(|request| request.state) {
            Some(State::Applied) => return Ok(()),
            Some(State::Rejected(why) | State::Skipped(why)) => {
                return Err(Fail::no(format!("the running `up` has not applied the files: {why}")));
            }
            Some(State::New) | None => {}
        }
    }
    Err(Fail::no("the running `up` has not applied the files within a minute: see its output"))
}

/// The open requests, as `up` has read them before its files.
#[derive(Default)]
pub(crate) struct Requests(Vec<(PathBuf, Request)>);

impl Requests {
    /// Also removes the results that `add` no longer waits for.
    pub(crate) fn read(data_dir: &Path) -> Requests {
        let entries = std::fs::read_dir(data_dir).into_iter().flatten().flatten();
        let is_request = |name: &str| name.starts_with(PREFIX) && name.ends_with(".json");
        let entries = entries.filter(|entry| entry.file_name().to_str().is_some_and(is_request));
        let mut open = Vec::new();
        for path in entries.take(REQUESTS_MAX).map(|entry| entry.path()) {
            let Some(request) = read(&path) else { continue };
            let age = || path.metadata().ok()?.modified().ok()?.elapsed().ok();
            if matches!(request.state, State::New | State::Rejected(_)) {
                open.push((path, request));
            } else if age().is_some_and(|age| age > TIMEOUT) {
                let _ = std::fs::remove_file(path);
            }
        }
        Requests(open)
    }

    pub(crate) async fn wait_for_new(data_dir: &Path) {
        while !Requests::read(data_dir).has_new() {
            tokio::time::sleep(POLL_EVERY).await;
        }
    }

    pub(crate) fn has_new(&self) -> bool {
        self.0.iter().any(|(_, request)| request.state == State::New)
    }

    /// The requested names, and those of their SLOs' policies.
    pub(crate) fn names(&self) -> BTreeSet<String> {
        let names = self.0.iter().flat_map(|(_, request)| &request.names);
        names.flat_map(|name| [name.clone(), owned_slo::name_for(name)]).collect()
    }

    pub(crate) fn reject(&mut self, problem: &str) {
        self.finish(|_| State::Rejected(problem.to_owned()));
    }

    pub(crate) fn confirm(&mut self, reply: &ApplyReply) {
        let keys = reply.changes.iter().filter_map(|change| change.key.as_ref());
        let applied = BTreeSet::from_iter(keys.map(|key| key.name.as_str()));
        self.finish(|names| match names.iter().find(|name| !applied.contains(name.as_str())) {
            Some(name) => State::Skipped(format!("it has skipped {name}; see `probity status`")),
            None => State::Applied,
        });
    }

    fn finish(&mut self, state_of: impl Fn(&[String]) -> State) {
        for (path, mut request) in self.0.drain(..) {
            request.state = state_of(&request.names);
            // On a full disk, a request that stays new would cause reloads without end.
            if write(&path, &request).is_err() {
                let _ = std::fs::remove_file(path);
            }
        }
    }
}
