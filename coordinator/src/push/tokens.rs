//! Finds the push check that a token belongs to (rule R11).
//!
//! Each coordinator reads the tokens from its own secrets. Its table holds only their HMACs, under
//! a random key of this process. So the time of a search says nothing about any token.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::{Duration, Instant};

use probity_coordinator_api as api;
use probity_coordinator_node::{Live, Node, ProposeError};
use probity_core::{State, push};
use probity_proto::secret_uses::Destinations;
use probity_proto::v1::CheckRecord;
use ring::hmac;
use tokio::sync::Mutex;

use crate::secrets::Secrets;

/// The length of a token. A shorter one could be guessed.
const TOKEN_CHARS: RangeInclusive<usize> = 16..=256;
/// The files are read again after this time, so a replaced token works without a restart.
const FRESH_FOR: Duration = Duration::from_secs(2);
/// With many checks, the table is kept this many times longer than it took to read.
const REST_FACTOR: u32 = 20;

/// The tokens of all push checks, as this coordinator has last read them.
#[derive(Debug)]
pub(crate) struct Table {
    key: hmac::Key,
    checks: HashMap<Vec<u8>, String>,
    problems: HashMap<String, String>,
    resource_revision: u64,
    fresh_until: Instant,
}

impl Table {
    /// Returns the check that has this token.
    pub(crate) fn find(&self, token: &str) -> Option<&str> {
        self.checks.get(hmac::sign(&self.key, token.as_bytes()).as_ref()).map(String::as_str)
    }

    /// Returns why the token of a check cannot be used.
    pub(crate) fn problem(&self, check: &str) -> Option<&str> {
        self.problems.get(check).map(String::as_str)
    }

    /// Adds the token of a check. If two checks shared one, a job would report for another job.
    fn add(&mut self, check: &str, secret: &str, token: &str) -> Result<(), String> {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
        if !TOKEN_CHARS.contains(&token.len()) || !token.chars().all(is_plain) {
            let (min, max) = TOKEN_CHARS.into_inner();
            return Err(format!(
                "secret {secret:?} is not a token: expected {min} to {max} letters, digits, - or \
                 _, such as the output of `openssl rand -hex 16`"
            ));
        }
        match self.checks.entry(hmac::sign(&self.key, token.as_bytes()).as_ref().to_vec()) {
            Entry::Occupied(_) => Err(format!(
                "an older push check has the same token as secret {secret:?}: give each its own"
            )),
            Entry::Vacant(entry) => {
                entry.insert(check.to_owned());
                Ok(())
            }
        }
    }
}

/// Keeps the [`Table`] up to date. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct Tokens {
    secrets: Secrets,
    table: Arc<Mutex<Option<Arc<Table>>>>,
}

impl Tokens {
    pub(crate) fn new(secrets: Secrets) -> Tokens {
        Tokens { secrets, table: Arc::default() }
    }

    /// Returns the table. Reads the secrets again if it is old, or if resources have changed.
    pub(crate) async fn current(&self, node: &Node) -> Result<Arc<Table>, ProposeError> {
        let revision = node.query(|state, _| state.meta().resource_revision).await?;
        let mut kept = self.table.lock().await;
        if let Some(table) = kept.as_ref()
            && table.resource_revision >= revision
            && Instant::now() < table.fresh_until
        {
            return Ok(table.clone());
        }
        let table = Arc::new(self.read(node, revision).await?);
        let is_new = |(check, problem): &(&String, &String)| {
            kept.as_ref().is_none_or(|old| old.problem(check) != Some(problem))
        };
        for (check, error) in table.problems.iter().filter(is_new) {
            tracing::warn!(check, error, "cannot accept the reports of a push check");
        }
        Ok(kept.insert(table).clone())
    }

    async fn read(&self, node: &Node, resource_revision: u64) -> Result<Table, ProposeError> {
        let began = Instant::now();
        let see = |all: &mut Vec<_>, _: &State, _: &Live<'_>, check: &CheckRecord| {
            if let Some(push) = push::spec_of(check) {
                let (namespace, secret) = (check.namespace.clone(), push.token_secret_ref.clone());
                all.push((check.created_at_us, check.check.clone(), namespace, secret));
            }
        };
        let mut wanted = api::fold(node, |state| &state.checks, Vec::new(), see).await?;
        wanted.sort_unstable();
        let mut table = Table {
            key: hmac::Key::new(hmac::HMAC_SHA256, &rand::random::<[u8; 32]>()),
            checks: HashMap::new(),
            problems: HashMap::new(),
            resource_revision,
            fresh_until: began,
        };
        for (_, check, namespace, secret) in wanted {
            let token = self.secrets.read_for(&secret, &namespace, &Destinations::default()).await;
            let token = token.map_err(|error| error.to_string());
            if let Err(problem) = token.and_then(|token| table.add(&check, &secret, &token)) {
                table.problems.insert(check, problem);
            }
        }
        table.fresh_until = Instant::now() + FRESH_FOR.max(began.elapsed() * REST_FACTOR);
        Ok(table)
    }
}
