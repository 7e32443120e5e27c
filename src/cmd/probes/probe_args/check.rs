//! The flags that describe a check. `probe` runs the check, and `add` writes it into a file.
//!
//! Each group of flags has one file, with the flags, their options for `probe`, and their fields
//! for `add`. The parser of resources validates the fields. `probe` does not use them, because it
//! accepts what a Probe must not have: repeated headers, any method, and `$(` as plain text.

use clap::Args;
use probity_prober::oneshot::ProbeOptions;
use probity_proto::probe_kind::ProbeKind;
use probity_proto::units::{self, format_duration};
use probity_proto::v1::{LookMode, PhaseLimit};
use probity_resources::proposal::Subject;
use probity_resources::{DEFAULT_TIMEOUT, LOOK_MODES, RETRIES_MAX, choose};
use serde_json::{Map, Value, json};

use super::credentials::{Credentials, Secrets};
use super::document::{given, is_given, pairs, word};
use super::http::HttpArgs;
use super::net::NetArgs;
use super::tls::TlsArgs;
use crate::Fail;

#[derive(Debug, Clone, Args)]
pub(crate) struct CheckArgs {
    #[arg(
        long,
        help = format!("Time limit for a run [default: {DEFAULT_TIMEOUT}]"),
        value_parser = units::parse_duration,
        value_name = "DURATION"
    )]
    timeout: Option<u64>,
    #[command(flatten)]
    net: NetArgs,
    #[command(flatten)]
    tls: TlsArgs,
    #[command(flatten)]
    http: HttpArgs,
    /// Text to send to tcp, udp and ws targets; \r and \n are line ends
    #[arg(long, value_name = "TEXT")]
    send: Option<String>,
    /// Regular expression that a tcp, udp or ws target's response must match
    #[arg(long, value_parser = probity_resources::regex, value_name = "REGEX")]
    expect: Option<String>,
    /// Expect that the target cannot be reached, for example to test a firewall
    #[arg(long)]
    invert: bool,
    /// Additional attempts in one run; the run is bad only if all attempts fail
    #[arg(
        long,
        default_value_t = 0,
        value_parser = clap::value_parser!(u32).range(0..=i64::from(RETRIES_MAX)),
        value_name = "N"
    )]
    retries: u32,
    /// Count a run as bad if it takes longer than this, such as 800ms. To limit one phase, name it,
    /// as in connect=100ms; repeatable
    #[arg(long, value_parser = limit, value_name = "[PHASE=]DURATION")]
    max_duration: Vec<PhaseLimit>,
    /// Count a run as bad if it has one of these warnings (oddities), such as redirect-downgrade;
    /// `any` selects all of them; repeatable
    #[arg(
        long,
        value_parser = probity_resources::oddity::fail_on_item,
        value_delimiter = ',',
        conflicts_with = "invert",
        value_name = "ODDITY,..."
    )]
    fail_on: Vec<String>,
    /// Send diagnostic requests after a failure: `safe` never repeats a POST or a dialogue, `full`
    /// repeats those too, and `none` sends nothing
    #[arg(
        long,
        value_parser = |text: &str| choose(LOOK_MODES, text),
        default_value = "safe",
        value_name = "safe|full|none"
    )]
    second_look: LookMode,
}

/// The flags, with the contents of the files that they name.
pub(crate) struct CheckFlags {
    args: CheckArgs,
    /// The options that all targets of `probe` share.
    pub(crate) options: ProbeOptions,
    /// The secrets that `options` names.
    pub(super) secrets: Secrets,
}

impl CheckArgs {
    /// Reads each file once, because it can be a pipe.
    pub(crate) fn read(&self) -> Result<CheckFlags, String> {
        let mut secrets = Secrets::new();
        let (tls, tcp_tls, starttls) = self.tls.options(&mut secrets)?;
        let unescaped = self
            .send
            .as_ref()
            .map(|text| text.replace("\\r", "\r").replace("\\n", "\n"))
            .unwrap_or_default();
        let http = self.http.request(&mut secrets)?;
        let options = ProbeOptions {
            http_flags: self.http.strict_flags(&http),
            tls_flags: self.tls.strict_flags(),
            http,
            status: self.http.expect_status.clone(),
            body: self.http.body_assertions(),
            headers: self.http.header_assertions(),
            tls,
            tcp_tls,
            starttls,
            exchange: (unescaped, self.expect.clone().unwrap_or_default()),
            timeout_us: self.timeout.unwrap_or(units::parse_duration(DEFAULT_TIMEOUT)?),
            retries: self.retries,
            invert: self.invert,
            limits: self.max_duration.clone(),
            fail_on: self.fail_on.clone(),
            second_look: self.second_look,
            net: self.net.options(),
        };
        Ok(CheckFlags { args: self.clone(), options, secrets })
    }

    /// Whether the user has chosen the HTTP statuses that are good.
    pub(super) fn has_status_flag(&self) -> bool {
        !self.http.expect_status.is_empty()
    }
}

impl CheckFlags {
    /// Returns the fields of the `spec`, or null without flags. A flag that does not apply to the
    /// target is an error.
    pub(crate) fn fields(
        &self,
        subject: &Subject,
        credentials: &mut Credentials<'_>,
    ) -> Result<Value, Fail> {
        let args = &self.args;
        let limits = args.max_duration.iter().map(|limit| {
            (limit.phase.replace("first_byte", "firstByte"), json!(format_duration(limit.max_us)))
        });
        let mut fields = args.net.fields();
        fields["timeout"] = json!(args.timeout.map(format_duration));
        fields["retries"] = json!(std::num::NonZeroU32::new(args.retries));
        fields["invert"] = json!(args.invert);
        fields["maxDuration"] = Map::from_iter(limits).into();
        fields["failOn"] = json!(args.fail_on);
        fields["secondLook"] = json!(word(LOOK_MODES, args.second_look));
        fields[subject.kind().key()] = self.kind_fields(subject, credentials)?;
        Ok(given(fields))
    }

    fn kind_fields(
        &self,
        subject: &Subject,
        credentials: &mut Credentials<'_>,
    ) -> Result<Value, Fail> {
        let ProbeOptions { http, tcp_tls, starttls, exchange: (send, expect), .. } = &self.options;
        let kind = subject.kind();
        let reject = |flags: &str, fix: &str| {
            Err(Fail::misuse(format!("{flags} cannot be used with {}: {fix}", subject.url())))
        };
        let mut fields = self.args.http.fields(http, credentials)?;
        let takes_headers = [ProbeKind::Grpc, ProbeKind::Websocket].contains(&kind);
        let needs_http = !fields.is_null() || !(takes_headers || http.headers.is_empty());
        if needs_http && kind != ProbeKind::Http {
            return reject("the HTTP flags", "expected a target with https:// or http://");
        }
        if !(kind.facts().has_send_and_expect || send.is_empty() && expect.is_empty()) {
            return reject("--send and --expect", "for HTTP, use --data and --expect-body");
        }
        let adds_tls = *tcp_tls || !starttls.is_empty();
        if adds_tls && ![ProbeKind::Tcp, ProbeKind::Tls].contains(&kind) {
            return reject("--tls and --starttls", "expected a target with tcp:// or tls://");
        }
        let tls = self.args.tls.fields(&self.options.tls, &self.secrets, credentials);
        let check = subject.check().kind.as_ref().and_then(|kind| kind.kind.as_ref());
        let has_tls = check.is_some_and(|kind| kind.description().tls_use().takes_flags);
        if !(tls.is_null() || has_tls || adds_tls) {
            return reject(
                "the TLS flags",
                "use a scheme with TLS, such as https://, or add --tls",
            );
        }
        if kind == ProbeKind::Tls {
            fields = tls;
        } else if !tls.is_null() {
            fields["tls"] = tls;
        } else if adds_tls {
            fields["tls"] = json!({});
        }
        let headers = if kind == ProbeKind::Grpc { "metadata" } else { "headers" };
        for (key, value) in [
            (headers, pairs(&http.headers, credentials)?),
            ("starttls", json!(starttls)),
            ("send", json!(credentials.protect_dialogue(send))),
            ("expect", json!(expect)),
        ] {
            if is_given(&value) {
                fields[key] = value;
            }
        }
        Ok(fields)
    }
}

/// Parses a limit: `800ms` for the whole run, or `connect=100ms` for a phase.
fn limit(text: &str) -> Result<PhaseLimit, String> {
    let (phase, duration) = text.split_once('=').unwrap_or(("total", text));
    if phase.is_empty() || !phase.chars().all(|c| c.is_ascii_lowercase() || c == '_') {
        return Err(format!(
            "unknown phase {phase:?}: expected total, resolve, connect, tls, request, first_byte, \
             transfer or rtt"
        ));
    }
    Ok(PhaseLimit { phase: phase.to_owned(), max_us: units::parse_duration(duration)? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn phase_limits_are_parsed() {
        let parsed = |text| limit(text).map(|limit| (limit.phase, limit.max_us));

        assert_eq!(parsed("800ms"), Ok(("total".to_owned(), 800_000)));
        assert_eq!(parsed("first_byte=1s"), Ok(("first_byte".to_owned(), 1_000_000)));
        assert!(parsed("Connect=1s").is_err() && parsed("connect=soon").is_err());
    }
}
