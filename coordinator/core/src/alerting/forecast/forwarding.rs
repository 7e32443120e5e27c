//! Where an Alertmanager passes an alert on. It accepts every alert, even one that it then gives to
//! its receiver `null`. So drills and game days store a question, and the leader answers it.

use probity_proto::receiver_kind::Audience;
use probity_proto::times::SECOND_US;
use probity_proto::v1::*;

use crate::alerting::recipients::routes;
use crate::ranking::score;
use crate::state::State;
use crate::table::Record;

/// How long a question waits for its answer. This covers the election of a leader.
const PATIENCE_US: i64 = 20 * SECOND_US;

/// The question about an alert. `None` if the receiver is not an Alertmanager.
pub(crate) fn question(
    state: &State,
    episode: &EpisodeRecord,
    receiver: &str,
) -> Option<OnwardQuestion> {
    if routes::audience(state, &episode.namespace, receiver) != Some(Audience::Alertmanager) {
        return None;
    }
    let pairs = episode.labels.iter().map(|(name, value)| score(name, value));
    Some(OnwardQuestion {
        id: pairs.fold(score(&episode.namespace, receiver), u64::wrapping_add),
        namespace: episode.namespace.clone(),
        receiver: receiver.to_owned(),
        labels: episode.labels.clone(),
        inherited_labels: episode.inherited_labels.clone(),
        asked_at_us: state.now(),
        answer: None,
    })
}

/// Whether the answer is still worth waiting for.
pub(crate) fn is_open(state: &State, question: &OnwardQuestion) -> bool {
    question.answer.is_none() && state.now() < question.asked_at_us + PATIENCE_US
}

/// The answer, or a route that says that it is missing.
pub(crate) fn route(question: &OnwardQuestion) -> OnwardRoute {
    let missing =
        || OnwardRoute { error: "no leader has read them".to_owned(), ..Default::default() };
    question.answer.clone().unwrap_or_else(missing)
}

/// Says what the Alertmanager `receiver` does with an alert.
pub fn describe(receiver: &str, route: &OnwardRoute) -> String {
    if !route.error.is_empty() {
        return format!("the routes of {receiver} are unknown: {}", route.error);
    }
    let end = if route.is_dead_end { ", which notifies nobody" } else { "" };
    format!("{receiver} routes it to {}{end}", route.receivers)
}

fn of_game_day(day: &GameDayRecord) -> impl Iterator<Item = &OnwardQuestion> {
    day.evidence.iter().flat_map(|evidence| &evidence.deliveries).flat_map(|d| &d.onward)
}

/// The questions that the leader should answer.
pub fn open(state: &State) -> impl Iterator<Item = &OnwardQuestion> {
    let of_days = state.game_days.iter().filter(|day| day.ended_at_us == 0).flat_map(of_game_day);
    let of_drills = state.drill_runs.iter().flat_map(|run| &run.questions);
    of_days.chain(of_drills).filter(|question| is_open(state, question))
}

/// Stores an answer with each question that lacks it.
pub(crate) fn on_answer(state: &mut State, op: &OnwardAnswer) {
    let is_it = |question: &OnwardQuestion| question.id == op.id && question.answer.is_none();
    let store = |question: &mut OnwardQuestion| {
        if is_it(question) {
            question.answer.clone_from(&op.route);
        }
    };
    let runs = state.drill_runs.iter().filter(|run| run.questions.iter().any(is_it));
    for key in runs.map(Record::key).collect::<Vec<_>>() {
        let run = state.drill_runs.get_mut(&key);
        run.into_iter().flat_map(|run| &mut run.questions).for_each(store);
    }
    let days = state.game_days.iter().filter(|d| d.ended_at_us == 0 && of_game_day(d).any(is_it));
    for key in days.map(Record::key).collect::<Vec<_>>() {
        let evidence = state.game_days.get_mut(&key).and_then(|day| day.evidence.as_mut());
        let deliveries = evidence.into_iter().flat_map(|evidence| &mut evidence.deliveries);
        deliveries.flat_map(|delivery| &mut delivery.onward).for_each(store);
    }
}
