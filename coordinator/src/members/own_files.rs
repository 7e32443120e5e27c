//! Warns when the files of this member's store are deleted or replaced while it runs.
//!
//! The member still writes to the files that it has open, so nothing fails until its next start.
//! It must not stop: its process may hold the last copy of the data, and can still write a backup.

use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use probity_coordinator_node::format::STATE_FILE;
use probity_coordinator_node::{Live, Node, has_lost_files};
use probity_core::State;
use probity_proto::v1::{MemberWarning, WarningKind};
use probity_replica::LOG_FILE_NAMES;
use probity_server::beat;

const LOOK_EVERY: Duration = Duration::from_secs(5);
/// The look at which the first member decides whether to page. It has heard of the others by then.
const FIRST_TURN: usize = 3;
/// The looks between the turns of two members, in which the second learns of the first one's page.
const TURN_LOOKS: usize = 2;

/// The device and the inode of a file.
type Identity = (u64, u64);

/// Call this right after the store is opened. The future never ends.
pub(crate) fn watch(node: Node, data_dir: PathBuf) -> impl Future<Output = ()> {
    let paths = [STATE_FILE].into_iter().chain(LOG_FILE_NAMES).map(|name| data_dir.join(name));
    let opened: Vec<(PathBuf, Identity)> =
        paths.filter_map(|path| Some((path.clone(), identity(&path).ok()?))).collect();
    async move {
        let mut looks = 0;
        loop {
            beat::wait(LOOK_EVERY).await;
            let opened = opened.clone();
            let Ok(gone) = tokio::task::spawn_blocking(|| first_gone(opened)).await else { return };
            if let Some(path) = gone.as_ref().filter(|_| looks == 0) {
                tracing::error!(
                    path,
                    "a file of the store is gone: take a backup before a restart"
                );
            }
            looks = if gone.is_some() { looks + 1 } else { 0 };
            let warning = match gone {
                Some(path) => {
                    node.query(move |state, live| warning(state, live, path, looks)).await.ok()
                }
                None => None,
            };
            node.warnings().put(WarningKind::StoreDeleted, "", warning);
        }
    }
}

fn identity(path: &Path) -> std::io::Result<Identity> {
    path.metadata().map(|file| (file.dev(), file.ino()))
}

fn first_gone(opened: Vec<(PathBuf, Identity)>) -> Option<String> {
    let is_gone = |(path, known): &(PathBuf, Identity)| match identity(path) {
        Ok(found) => found != *known,
        Err(error) => error.kind() == ErrorKind::NotFound,
    };
    opened.into_iter().find(is_gone).map(|(path, _)| path.display().to_string())
}

/// The warning pages while no majority has its files. Each member decides that once, in its turn.
/// So one deletion pages once, and the page does not move on while the members are replaced.
fn warning(state: &State, live: &Live<'_>, detail: String, looks: usize) -> MemberWarning {
    let own = live.status.identity.id;
    let gone = state.members.iter().filter(|m| m.id == own || has_lost_files(m)).count();
    let pages = |w: &MemberWarning| w.kind() == WarningKind::StoreDeleted && w.urgent;
    let mut paging = state.members.iter().filter(|m| m.warnings.iter().any(pages)).peekable();
    let turn = FIRST_TURN + TURN_LOOKS * state.members.iter().filter(|m| m.id < own).count();
    // A record takes up to two looks to show this member's own decision.
    let begins = paging.peek().is_none() && (turn..turn + TURN_LOOKS).contains(&looks);
    let urgent = 2 * gone >= state.members.len() && (begins || paging.any(|m| m.id == own));
    MemberWarning { detail, urgent, ..MemberWarning::default() }
}
