//! Judges the answers of an HTTP module. The order is that of blackbox_exporter: status,
//! headers, compression, patterns, CEL, version and TLS. The first rule that fails is blamed.

use std::collections::BTreeMap;
use std::sync::Arc;

use http::header::TRANSFER_ENCODING;
use probity_proto::v1::Reason;
use probity_resources::blackbox::{Expression, Http};
use probity_rpc::redact::Redactor;

use crate::blackbox::cel::Program;
use crate::blackbox::findings::{Notes, Rule};
use crate::blackbox::module::BODY_BYTES_MAX;
use crate::blackbox::pattern::as_text;
use crate::kinds::http::assert::version_word;
use crate::kinds::http::client::Observer;
use crate::kinds::http::{Answer, client};
use crate::run::body_budget::FREE_BYTES;
use crate::run::memory::reserve_json;
use crate::run::{Attempt, Failure, ProbeContext};

/// The redirect limit of blackbox_exporter.
const REDIRECTS_MAX: u32 = 10;
const GZIP_MAGIC: &[u8] = &[0x1f, 0x8b];
const GZIP_HEADER_BYTES: usize = 10;

fn is_valid_status(module: &Http, status: u16) -> bool {
    let valid = &module.valid_status_codes;
    if valid.is_empty() { (200..300).contains(&status) } else { valid.contains(&status.into()) }
}

/// The first kind of rule that reads the body.
fn body_rule(module: &Http) -> Option<Rule> {
    if module.has_body_patterns() {
        Some(Rule::Regex)
    } else {
        module.has_cel().then_some(Rule::Cel)
    }
}

pub(super) struct Rules<'r> {
    pub(super) module: &'r Http,
    pub(super) programs: &'r BTreeMap<String, Arc<Program>>,
    pub(super) notes: &'r Notes,
    pub(super) context: &'r ProbeContext,
    pub(super) hidden: Redactor,
    /// How many redirects were followed before this answer.
    pub(super) redirects: u32,
}

/// Notes which rule blackbox_exporter blames if the body fails: a rule for headers that has failed
/// already, or else the first rule that reads the body.
impl Observer for Rules<'_> {
    fn on_head(&self, answer: &Answer) -> bool {
        self.blame(None);
        let is_judged = !self.follows(answer) && self.check_head(answer).is_ok();
        let rule = body_rule(self.module);
        let mut findings = self.notes.get();
        findings.is_chunked = answer.headers.contains_key(TRANSFER_ENCODING);
        findings.body_rule = rule.filter(|_| is_judged);
        if !answer.is_common_redirect() {
            return true;
        }
        findings.redirects = self.redirects + 1;
        findings.body_bytes = (!self.follows(answer)).then_some(0);
        is_judged && (rule.is_some() || !self.module.compression.is_empty())
    }

    fn on_body_start(&self, bytes: &[u8]) {
        if self.module.compression == "gzip" && bytes.iter().zip(GZIP_MAGIC).any(|(a, b)| a != b) {
            self.notes.get().body_rule = None;
        }
    }
}

impl Rules<'_> {
    pub(super) fn follows(&self, answer: &Answer) -> bool {
        self.module.follow_redirects
            && self.redirects < REDIRECTS_MAX
            && answer.is_common_redirect()
    }

    pub(super) async fn check(
        &self,
        attempt: &mut Attempt<'_>,
        answer: Answer,
        is_secure: bool,
    ) -> Result<(), Failure> {
        let (module, version) = (self.module, version_word(answer.version));
        self.notes.get().body_rule = None;
        let head = self.check_head(&answer);
        // The metrics have the body's length even if its head is wrong.
        let decompressed = self.decompress(attempt, answer, head.is_ok()).await;
        let answer = head.and(decompressed)?;
        let answer = self.check_patterns(attempt, answer).await?;
        self.check_json(attempt, answer).await?;
        self.blame(None);
        let versions = &module.valid_http_versions;
        if !versions.is_empty() && !versions.iter().any(|valid| valid == version) {
            let message = format!("HTTP version {version}, want {}", versions.join(" or "));
            return Err(Failure::new(Reason::VersionMismatch, message));
        }
        if is_secure && module.fail_if_ssl || !is_secure && module.fail_if_not_ssl {
            let message =
                format!("the last request {} TLS", if is_secure { "used" } else { "lacked" });
            return Err(Failure::new(Reason::ExpectMismatch, message));
        }
        Ok(())
    }

    /// Names the rule that is being checked.
    fn blame(&self, rule: Option<Rule>) {
        self.notes.get().failed_rule = rule;
    }

    fn check_head(&self, answer: &Answer) -> Result<(), Failure> {
        let (module, status) = (self.module, answer.status.as_u16());
        if !is_valid_status(module, status) {
            let codes: Vec<String> = module.valid_status_codes.iter().map(u32::to_string).collect();
            let wanted = if codes.is_empty() { "2xx".to_owned() } else { codes.join(" or ") };
            return Err(Failure::wrong_status(status, &wanted));
        }
        let unwanted = module.fail_if_header_matches.iter().map(|rule| (rule, false));
        let wanted = module.fail_if_header_not_matches.iter().map(|rule| (rule, true));
        for (rule, is_wanted) in unwanted.chain(wanted) {
            let regex = self.context.patterns.regex(&rule.pattern)?;
            let values = answer.headers.get_all(&rule.header);
            let matches = values.iter().any(|value| regex.is_match(&as_text(value.as_bytes())));
            let problem = match values.iter().next() {
                None if rule.allow_missing => continue,
                None => "is missing".to_owned(),
                Some(_) if matches == is_wanted => continue,
                Some(first) => {
                    let value = String::from_utf8_lossy(first.as_bytes()).into_owned();
                    let value = probity_proto::text::shorten(&self.hidden.text(value), 200);
                    format!("{}: {value:?}", mismatch(&rule.pattern, is_wanted))
                }
            };
            self.blame(Some(Rule::Regex));
            let message = format!("header {:?} {problem}", rule.header);
            return Err(Failure::new(Reason::HeaderMismatch, message));
        }
        Ok(())
    }

    /// Treats the body as `compression` says, whatever the headers say.
    async fn decompress(
        &self,
        attempt: &mut Attempt<'_>,
        answer: Answer,
        is_head_right: bool,
    ) -> Result<Answer, Failure> {
        let coding = self.module.compression.as_str();
        if coding.is_empty() {
            return Ok(answer);
        }
        let invalid = || Failure::new(Reason::ProtocolError, format!("the body is not {coding}"));
        let is_gzip = answer.body.starts_with(GZIP_MAGIC) && answer.body.len() >= GZIP_HEADER_BYTES;
        if coding == "gzip" && !is_gzip {
            return Err(invalid());
        }
        if is_head_right {
            self.blame(body_rule(self.module));
        }
        if answer.body.is_empty() || coding == "deflate" && is_gzip {
            return Err(invalid());
        }
        let limit = Some(self.module.body_size_limit).filter(|limit| *limit > 0);
        let limit = limit.unwrap_or(BODY_BYTES_MAX);
        client::decompress(attempt, answer, coding, limit).await
    }

    async fn check_patterns(
        &self,
        attempt: &mut Attempt<'_>,
        answer: Answer,
    ) -> Result<Answer, Failure> {
        if !self.module.has_body_patterns() {
            return Ok(answer);
        }
        self.blame(Some(Rule::Regex));
        let unwanted = self.module.fail_if_body_matches.iter().map(|pattern| (pattern, false));
        let wanted = self.module.fail_if_body_not_matches.iter().map(|pattern| (pattern, true));
        let rules = unwanted
            .chain(wanted)
            .map(|(pattern, is_wanted)| Ok((attempt.context.patterns.regex(pattern)?, is_wanted)))
            .collect::<Result<Vec<_>, Failure>>()?;
        let is_small = answer.body.len() as u64 <= FREE_BYTES;
        let check = move || {
            let text = as_text(&answer.body);
            match rules.iter().find(|(regex, is_wanted)| regex.is_match(&text) != *is_wanted) {
                Some((regex, is_wanted)) => {
                    let message = format!("the body {}", mismatch(regex.as_str(), *is_wanted));
                    Err(Failure::new(Reason::BodyMismatch, message))
                }
                None => Ok(answer),
            }
        };
        if is_small { check() } else { attempt.process_large_body(check).await? }
    }

    /// Evaluates CEL on another thread, because loops over a small body can take long too.
    async fn check_json(&self, attempt: &mut Attempt<'_>, answer: Answer) -> Result<(), Failure> {
        if !self.module.has_cel() {
            return Ok(());
        }
        self.blame(Some(Rule::Cel));
        let rule = |expression: &Option<Expression>, wanted: bool| {
            let text = expression.as_ref()?.text.clone();
            Some((self.programs.get(&text)?.clone(), text, wanted))
        };
        let rules = [
            rule(&self.module.fail_if_json_matches, false),
            rule(&self.module.fail_if_json_not_matches, true),
        ];
        let deadline = attempt.deadline.into_std();
        let (memory, text) = (attempt.new_reservation(), answer.body.clone());
        let check = move || {
            let Answer { body, held: _held, .. } = answer;
            let document = probity_resources::json::parse(&body)
                .map_err(|e| format!("the body is not JSON: {e}"))?;
            for (program, text, wanted) in rules.into_iter().flatten() {
                let found = program.evaluate(&document, deadline);
                if found.map_err(|e| format!("cannot evaluate {text:?}: {e}"))? != wanted {
                    return Err(format!("{text:?} is {}", !wanted));
                }
            }
            Ok(())
        };
        let within_budget = move || reserve_json(memory, &text).map(|_tree| check());
        let checked = attempt.process_large_body(within_budget).await??;
        checked.map_err(|message| Failure::new(Reason::BodyMismatch, message))
    }
}

fn mismatch(pattern: &str, is_wanted: bool) -> String {
    format!("{} {pattern:?}", if is_wanted { "does not match" } else { "matches" })
}
