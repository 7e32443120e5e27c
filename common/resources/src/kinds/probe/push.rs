//! Defines `push:` of a probe.
//!
//! The cron pattern and the time zone stay text. The coordinators check and convert them, because
//! that needs the host's time zone files.

use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::*;

use crate::credentials::secret;
use crate::define::*;

/// The keys of a probe that concern probers, which a push check does not have.
pub(super) const PROBER_KEYS: [&str; 15] = [
    "target",
    "targets",
    "interval",
    "timeout",
    "attemptTimeout",
    "retries",
    "invert",
    "maxDuration",
    "family",
    "attemptDelay",
    "source",
    "resolver",
    "hosts",
    "placement",
    "verdict",
];

fields! {
    pub(super) struct PushFields {
        /// The longest time between two reports of the job. An alternative to cron.
        every: u64 = duration_in("1s", "366d"),
        /// When the job starts: minute, hour, day of the month, month, day of the week, as in
        /// Debian's cron. For example 0 2 * * *, or @daily.
        cron: String = text(),
        /// Time zone of cron, such as Europe/Berlin or UTC.
        time_zone: String = text(),
        /// How late a report may be. Also the time that the job may take after it has called
        /// /start.
        grace: u64 = duration_in("1s", "31d").or("5m"),
        /// The secret with the token in the job's URL. Each coordinator needs the file.
        token: String = secret().required(),
        /// Reject GET and HEAD, so that a mail scanner or a click on the URL is never a report.
        post_only: bool = flag().or("false"),
    }
    rules [
        Rule::one_of("schedule", &["every", "cron"]).counting(Counts::Filled),
        Rule::requires("cron", "timeZone")
            .counting(Counts::Filled)
            .hint("for example Europe/Berlin or UTC"),
        Rule::need(&["timeZone"], "cron"),
    ]
}

pub(super) fn push(f: PushFields, _: &mut ValidationErrors) -> PushCheck {
    PushCheck {
        every_us: f.every,
        cron: f.cron,
        time_zone: f.time_zone,
        grace_us: f.grace,
        token_secret_ref: f.token,
        post_only: f.post_only,
    }
}

/// Replaces the defaults for probers in the `spec` of a push check. One run decides the verdict,
/// because the next one may be a day away. The coordinators compute the interval of a cron pattern.
pub(super) fn complete(spec: &mut ProbeSpec) {
    let Some(Kind::Push(push)) = spec.kind.as_ref().and_then(|kind| kind.kind.as_ref()) else {
        return;
    };
    (spec.interval_us, spec.timeout_us) = (push.every_us, push.grace_us);
    spec.verdict = Some(VerdictRule { quorum: 1, down_after: 1, recover_after: 1 });
}
