//! Rewrites the forms that releases up to 0.7.0 have accepted or kept: loose cron patterns, the
//! first words for `undo`, and severities as numbers.
//!
//! The meaning stays, so no generation changes. The stored document changes too, so that what `get`
//! prints still applies. It is compact JSON, in whose strings each quote is escaped.

use probity_proto::last_release::loose_cron;
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::alerting::alerts::observations;
use crate::state::State;
use crate::state::sizes::Sizes;

/// The words of release 4742b6e, each with the word that accepts the same faults.
const UNDO_WORDS: [(&str, &str); 5] = [
    ("kernel-lease", "automatic"),
    ("descriptor-lifetime", "automatic"),
    ("guardian", "supervised"),
    ("journal-only", "supervised"),
    ("irreversible", "permanent"),
];
/// The number that release 4742b6e has stored for `journal-only`.
const JOURNAL_ONLY: i32 = 2;

pub(super) fn replace(state: &mut State) {
    state.resources.rewrite(replace_in_resource);
    state.index.sizes = Sizes::default();
    state.resources.iter().for_each(|resource| state.index.sizes.add(resource));
    state.checks.rewrite(|check| {
        if let Some(pattern) = job_pattern(check.spec.as_mut().and_then(|spec| spec.kind.as_mut()))
        {
            make_strict(pattern);
        }
    });
    state.push_checks.rewrite(|job| {
        if let Some(spec) = &mut job.spec {
            make_strict(&mut spec.cron);
        }
    });
    state.maintenance_windows.rewrite(|window| {
        if let Some(spec) = &mut window.spec {
            make_strict(&mut spec.cron);
        }
    });
    state.alerts.rewrite(|alert| {
        if alert.has_numeric_severity() {
            alert.spell_severity();
        }
    });
    observations::migrate_all(state, |episode| {
        if episode.has_numeric_severity() {
            episode.spell_severity();
        }
    });
}

fn replace_in_resource(resource: &mut Resource) {
    let document = &mut resource.document_json;
    if let Some(pattern) = resource.spec.as_mut().and_then(cron_pattern) {
        let loose = pattern.clone();
        make_strict(pattern);
        replace_value(document, "cron", &loose, pattern);
    }
    if let Some(Spec::Scenario(scenario)) = &mut resource.spec {
        for (former, word) in UNDO_WORDS {
            replace_value(document, "undo", former, word);
        }
        for step in scenario.steps.iter_mut().filter(|step| step.undo == JOURNAL_ONLY) {
            step.set_undo(UndoClass::Supervised);
        }
    }
    if let Some(Spec::BurnRatePolicy(policy)) = &mut resource.spec {
        policy.rules.iter_mut().for_each(BurnRateRule::spell_severity);
        policy.no_data.iter_mut().for_each(NoDataRule::spell_severity);
    }
}

fn cron_pattern(spec: &mut Spec) -> Option<&mut String> {
    if let Spec::Probe(probe) = spec {
        return job_pattern(probe.kind.as_mut());
    }
    if let Spec::Maintenance(maintenance) = spec {
        return Some(&mut maintenance.cron);
    }
    let Spec::Scenario(scenario) = spec else { return None };
    Some(&mut scenario.schedule.as_mut()?.cron)
}

fn job_pattern(kind: Option<&mut CheckKind>) -> Option<&mut String> {
    let Kind::Push(job) = kind?.kind.as_mut()? else { return None };
    Some(&mut job.cron)
}

fn make_strict(pattern: &mut String) {
    *pattern = loose_cron::strict(pattern);
}

/// Of the characters that these values can have, JSON and `Debug` escape the same ones.
fn replace_value(document: &mut String, key: &str, old: &str, new: &str) {
    *document = document.replace(&format!("{key:?}:{old:?}"), &format!("{key:?}:{new:?}"));
}
