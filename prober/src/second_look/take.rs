//! Takes one look: makes the planned tries at the same time, and names the cause.

use futures_util::future::{BoxFuture, OptionFuture};
use probity_otel::SpanIds;
use probity_proto::reason::Class;
use probity_proto::v1::{Cause, CheckSpec, NetOptions, Reason, Repeats, SecondLook};
use probity_session::looks::{Pace, Sampling};
use tokio::time::Instant;

use super::diagnosis::Case;
use super::evidence::Evidence;
use super::names;
use super::plan::{self, Plan};
use super::spans::{self, Place};
use super::tries::Tries;
use super::usual::Usual;
use crate::kinds::icmp;
use crate::run::{ProbeContext, RunResult};

/// What a prober knows of the runs of a check.
#[derive(Clone, Copy)]
pub(super) struct Past {
    pub(super) usual: Option<Usual>,
    /// The reason and the HTTP status of the newest bad run.
    pub(super) failure: (Reason, u16),
}

/// A run to look at.
pub(super) struct Subject<'a> {
    pub(super) check: &'a str,
    pub(super) spec: &'a CheckSpec,
    pub(super) run: &'a RunResult,
    pub(super) past: Past,
    pub(super) pace: Pace,
    /// The end of the run, in Unix time.
    pub(super) ended_at_us: i64,
}

/// Looks at a run that no schedule has started. Returns `None` if the run gives no cause for a
/// look, or if its check allows none.
pub fn look_once<'a>(
    context: &'a ProbeContext,
    spec: &'a CheckSpec,
    run: &'a RunResult,
) -> BoxFuture<'a, Option<SecondLook>> {
    Box::pin(async move {
        let is_due = match run.reason.class() {
            Class::Good => run.trail.fell_back,
            Class::Bad => true,
            Class::Missed => false,
        };
        let kind = plan::kind_of(spec).filter(|_| is_due)?;
        let ended_at_us = jiff::Timestamp::now().as_microsecond();
        let past = Past { usual: None, failure: (run.reason, run.http_status) };
        let subject = Subject { check: "", spec, run, past, pace: Pace::Quick, ended_at_us };
        Some(take(context, &subject, &plan::of(spec, kind, run, Pace::Quick)).await.0)
    })
}

/// What a look has meant for its target.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Cost {
    pub(super) requests: u32,
    /// Whether the requests seem to have hit a rate limit.
    pub(super) has_hit_limit: bool,
    /// The pause that the target has requested, or 0.
    pub(super) pause_us: u64,
}

/// Returns the look without its slot.
pub(super) async fn take(
    context: &ProbeContext,
    subject: &Subject<'_>,
    plan: &Plan,
) -> (SecondLook, Cost) {
    let Subject { check, run, past: Past { usual, .. }, pace, ended_at_us, .. } = *subject;
    let of_run = SpanIds { trace: run.trace_id, span: run.span_id };
    let parent = (run.reason != Reason::Good).then_some(of_run);
    let tries = Tries {
        context,
        check,
        written: subject.spec,
        pace,
        span: parent.map_or_else(SpanIds::root, SpanIds::child),
        began: Instant::now(),
        is_stopped: false.into(),
        requests: 0.into(),
        pause_us: 0.into(),
    };
    let (sampling, evidence) = gather(&tries, subject, plan).await;
    let repeats = sampling.repeats();
    let case = Case { run, usual, question: plan.question.as_ref(), repeats, evidence: &evidence };
    let mut finding = case.finding().filter(|found| plan.allows(found.cause()));
    // A limit would not spare some of the addresses.
    let is_explained = finding
        .iter()
        .any(|found| matches!(found.cause(), Cause::SomeAddresses | Cause::OneFamily));
    let has_hit_limit = sampling.suggests_limit() && !is_explained;
    finding.take_if(|found| has_hit_limit && found.cause() == Cause::Share);
    let look = SecondLook {
        n: 0,
        reason: run.reason as i32,
        repeats: Some(if has_hit_limit { Repeats::default() } else { repeats }),
        finding,
        tries: evidence.table(),
    };
    if context.otel.enabled() && !evidence.tries.is_empty() {
        let duration = tries.began.elapsed();
        let place = Place { check, span: tries.span, parent, start_us: ended_at_us, duration };
        spans::export(&context.otel, &place, &look, &evidence.tries);
    }
    let pause_us = tries.pause_us.into_inner();
    (look, Cost { requests: tries.requests.into_inner(), has_hit_limit, pause_us })
}

async fn gather(tries: &Tries<'_>, subject: &Subject<'_>, plan: &Plan) -> (Sampling, Evidence) {
    let Subject { spec, run, past: Past { usual, failure }, .. } = *subject;
    let default = NetOptions::default();
    let net = spec.net.as_deref().unwrap_or(&default);
    let at_addresses = async {
        let addresses = tries.addresses(spec, run).await;
        let each = plan.addresses.map(|step| tries.each_address(step, (spec, run), &addresses));
        let tried = OptionFuture::from(each).await.unwrap_or_default();
        (addresses, tried)
    };
    let at_former = async {
        let address = usual.filter(|usual| usual.has_moved(run))?.address?;
        tries.former_address(plan.addresses?, (spec, run), address).await
    };
    let alias_of = async {
        match run.reason {
            Reason::DnsNxdomain | Reason::DnsNoAddress => {
                names::alias_of(plan.question.as_ref()?).await
            }
            _ => None,
        }
    };
    let sizes = async {
        let (to, ping) = plan.sizes.as_ref()?;
        icmp::black_hole_above(tries.context, net, *to, ping).await
    };
    let (repeated, (addresses, at_addresses), queries, path, hole, former, alias_of) = tokio::join!(
        OptionFuture::from(plan.repeats.then(|| tries.repeat(spec, failure))),
        at_addresses,
        OptionFuture::from(plan.question.as_ref().map(|question| tries.ask_servers(question))),
        OptionFuture::from(plan.path.map(|to| icmp::path_to(tries.context, net, to))),
        sizes,
        at_former,
        alias_of,
    );
    let (sampling, repeated) = repeated.unwrap_or_default();
    let evidence = Evidence {
        tries: [repeated, at_addresses, queries.unwrap_or_default()].concat(),
        addresses: if plan.is_behind_proxy { Vec::new() } else { addresses },
        path: path.unwrap_or_default(),
        largest_packet_bytes: hole,
        former,
        alias_of,
    };
    (sampling, evidence)
}
