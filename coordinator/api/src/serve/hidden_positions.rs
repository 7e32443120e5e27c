//! Keeps credentials out of the `continue` value of a list.
//!
//! A position is the key of the last listed record, which can contain the URL of a target. If that
//! URL has a credential, a hash replaces the end of the key, and the next request finds the record
//! by that hash. If the record is gone, the list resumes at the start of its probe. It then repeats
//! items, but skips none.

use std::hash::{DefaultHasher, Hasher};

use probity_coordinator_node::{Live, ProposeError};
use probity_core::{Key, Record, State};
use probity_proto::credentials::{self, Scope};

use crate::alerting::waiting;
use crate::read::incremental::StateReader;

/// Separates the visible start of a key from the hash.
const MARK: &str = "~hidden-";

/// The records whose keys can contain the URL of a target.
#[derive(Debug, Clone, Copy)]
pub(super) enum Rows {
    Alerts,
    Checks,
    Undelivered,
}

/// Returns the position after `key`. `visible` is the start of the key, before that of the target.
pub(super) fn hide(key: &str, visible: &str) -> String {
    // The key of an alert escapes the URL once, and that of a notification twice.
    let unescape = |part: &str| part.replace("%25", "%").replace("%2F", "/");
    let mut texts = key.split('/').map(unescape).chain([key.to_owned()]);
    if texts.all(|text| credentials::find(&text, Scope::Urls).is_empty()) {
        return key.to_owned();
    }
    format!("{visible}{MARK}{}", hash_of(key))
}

/// Undoes [`hide`]. The result can contain a credential, so it must not appear in a response.
pub(super) async fn restore(
    node: &impl StateReader,
    rows: Rows,
    position: &str,
) -> Result<String, ProposeError> {
    let Some((visible, hash)) = position.rsplit_once(MARK) else { return Ok(position.to_owned()) };
    let visible = visible.to_owned();
    let hash = hash.to_owned();
    let look = move |state: &State, _: &Live<'_>| {
        find_key(state, rows, &visible, &hash).map_or(visible, String::from)
    };
    node.read_state("api::hidden_positions::restore", look).await
}

fn find_key(state: &State, rows: Rows, visible: &str, hash: &str) -> Option<Key> {
    let is_meant = |key: &Key| hash_of(key) == hash;
    match rows {
        Rows::Alerts => state.alerts.prefix(visible).map(Record::key).find(is_meant),
        Rows::Checks => state.checks.prefix(visible).map(Record::key).find(is_meant),
        Rows::Undelivered => {
            let keys = waiting::after(state, Key::from(visible)).map(|row| row.key());
            keys.take_while(|key| key.starts_with(visible)).find(is_meant)
        }
    }
}

/// Has 32 bits, which tell the targets of one probe apart.
fn hash_of(key: &str) -> String {
    let mut hasher = DefaultHasher::new();
    hasher.write(key.as_bytes());
    format!("{:08x}", hasher.finish() >> 32)
}

#[cfg(test)]
mod tests {
    use probity_proto::v1::{AlertRecord, AlertState, CheckRecord};
    use probity_rpc::access::Caller;

    use super::*;
    use crate::FixedState;

    fn url(number: u32) -> String {
        format!("http://a.test/{number}?token=hush")
    }

    #[test]
    fn alerts_are_paged_without_showing_a_credential() {
        let mut state = State::new();
        for number in 0..3 {
            state.alerts.put(AlertRecord {
                namespace: "shop".to_owned(),
                slo: format!("probe:web/{}", url(number)),
                rule: "down".to_owned(),
                state: AlertState::Firing as i32,
                ..AlertRecord::default()
            });
        }
        let still = FixedState::of(state);
        let scope = crate::Scope::of(&Caller::local(String::new()));

        let first = still.read("/api/v1/alerts?limit=2", &scope).expect("a page");
        let next = first["continue"].as_str().expect("more");
        let rest = still.read(&format!("/api/v1/alerts?continue={next}"), &scope).expect("a page");

        assert!(!next.contains("hush"), "{next}");
        assert_eq!(rest["items"].as_array().map(Vec::len), Some(1), "{rest}");
    }

    #[test]
    fn position_after_a_removed_check_is_the_start_of_its_probe() {
        let [kept, removed] = [0, 1].map(|number| format!("shop/web/{}", url(number)));
        let mut state = State::new();
        state.checks.put(CheckRecord { check: kept.clone(), ..CheckRecord::default() });
        let still = FixedState::of(state);

        for (check, expected) in [(&kept, kept.as_str()), (&removed, "shop/web/")] {
            let position = hide(check, "shop/web/");

            assert!(!position.contains("hush"), "{position}");
            assert_eq!(FixedState::done(restore(&still, Rows::Checks, &position)), expected);
        }
    }
}
