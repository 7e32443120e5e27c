//! Finds the free texts in a command, such as reasons and errors. A text that is too long is cut,
//! while any other oversized field makes the command invalid.

use probity_proto::v1::command::Op;
use probity_proto::v1::*;

fn member_texts(member: &mut MemberRecord) -> impl Iterator<Item = &mut String> {
    let errors = member.unusable_receivers.iter_mut().map(|unusable| &mut unusable.error);
    let details = member.warnings.iter_mut().map(|warning| &mut warning.detail);
    [&mut member.cannot_issue, &mut member.backup_error].into_iter().chain(errors).chain(details)
}

/// Returns the free-text fields of a command, such as reasons and errors. These fields may be cut.
pub(super) fn texts(op: &mut Op) -> Vec<&mut String> {
    match op {
        Op::AnnounceStop(op) => vec![&mut op.reason],
        Op::SetHalt(op) => vec![&mut op.reason],
        Op::AbortGameDay(op) => vec![&mut op.reason],
        Op::Revoke(op) => vec![&mut op.reason],
        Op::AddSilence(op) => vec![&mut op.reason],
        Op::Acknowledge(op) => vec![&mut op.reason],
        Op::FleetChange(op) => op.sickness.iter_mut().map(|s| &mut s.reason).collect(),
        Op::FaultReports(op) => {
            op.reports.iter_mut().flat_map(|r| &mut r.report).flat_map(report_texts).collect()
        }
        Op::EffectsDone(op) => op.done.iter_mut().map(|done| &mut done.error).collect(),
        Op::TestReceiver(op) => op.answer.iter_mut().map(|answer| &mut answer.error).collect(),
        Op::PutMember(PutMember { member }) | Op::AddMember(AddMember { member }) => {
            member.iter_mut().flat_map(member_texts).collect()
        }
        Op::InitCluster(op) => op.members.iter_mut().flat_map(member_texts).collect(),
        Op::AdvanceSchedule(op) => vec![&mut op.problem],
        Op::ExternalAlerts(op) => vec![&mut op.error],
        Op::OnwardAnswer(op) => {
            op.route.iter_mut().flat_map(|r| [&mut r.receivers, &mut r.error]).collect()
        }
        Op::PutCounts(op) => op
            .objectives
            .iter_mut()
            .flat_map(|c| [&mut c.error, &mut c.partial, &mut c.warning, &mut c.impossible])
            .collect(),
        Op::RecordTrial(op) => op.targets.iter_mut().collect(),
        Op::RecordIssue(op) => vec![&mut op.before, &mut op.after],
        Op::DiscoverTargets(op) => vec![&mut op.error, &mut op.note],
        Op::LeaderStarted(_)
        | Op::Tick(_)
        | Op::ApplyResources(_)
        | Op::AcceptRows(_)
        | Op::NoteGameDay(_)
        | Op::StartGameDay(_)
        | Op::LiftHalt(_)
        | Op::SetClusterVersion(_)
        | Op::StatesCompared(_)
        | Op::MembersSilent(_)
        | Op::ProberCopy(_)
        | Op::RepairCluster(_)
        | Op::PushReport(_)
        | Op::PlanPushChecks(_)
        | Op::SwitchRoutes(_)
        | Op::PlanPeriods(_)
        | Op::SetClock(_)
        | Op::PromoteMember(_)
        | Op::RemoveMember(_)
        | Op::RemoveProber(_)
        | Op::CreateToken(_)
        | Op::UseToken(_)
        | Op::RecoverInvitation(_)
        | Op::AcceptTargets(_)
        | Op::RevokeGrants(_)
        | Op::StartDrill(_)
        | Op::AbortDrill(_)
        | Op::UnscheduleDrill(_)
        | Op::PlanMaintenance(_)
        | Op::EndMaintenance(_)
        | Op::DecideGameDay(_)
        | Op::PublishNews(_)
        | Op::RetryNotifications(_)
        | Op::EndSilence(_)
        | Op::ReceiverEvent(_)
        | Op::SentLate(_)
        | Op::Annotate(_) => Vec::new(),
    }
}

fn report_texts(report: &mut FaultReport) -> impl Iterator<Item = &mut String> {
    report.helper_end.iter_mut().map(|end| &mut end.last_lines).chain([&mut report.detail])
}

/// Whether `op` has text fields that may be cut, such as a reason or an error message. [`texts`]
/// returns those fields. Rows, ticks and hellos have none, and they make up most of the log.
pub(super) fn has_text(op: &Op) -> bool {
    match op {
        Op::FleetChange(op) => !op.sickness.is_empty(),
        Op::TestReceiver(op) => op.answer.is_some(),
        Op::PutCounts(op) => op
            .objectives
            .iter()
            .any(|c| c.error.len() + c.partial.len() + c.warning.len() + c.impossible.len() > 0),
        Op::SetHalt(_)
        | Op::AnnounceStop(_)
        | Op::AbortGameDay(_)
        | Op::Revoke(_)
        | Op::FaultReports(_)
        | Op::EffectsDone(_)
        | Op::PutMember(_)
        | Op::AddMember(_)
        | Op::AdvanceSchedule(_)
        | Op::ExternalAlerts(_)
        | Op::OnwardAnswer(_)
        | Op::RecordIssue(_)
        | Op::RecordTrial(_)
        | Op::InitCluster(_)
        | Op::DiscoverTargets(_)
        | Op::AddSilence(_)
        | Op::Acknowledge(_) => true,
        Op::LeaderStarted(_)
        | Op::SentLate(_)
        | Op::Tick(_)
        | Op::ApplyResources(_)
        | Op::AcceptRows(_)
        | Op::NoteGameDay(_)
        | Op::StartGameDay(_)
        | Op::LiftHalt(_)
        | Op::SetClusterVersion(_)
        | Op::StatesCompared(_)
        | Op::MembersSilent(_)
        | Op::ProberCopy(_)
        | Op::RepairCluster(_)
        | Op::PushReport(_)
        | Op::PlanPushChecks(_)
        | Op::SwitchRoutes(_)
        | Op::PlanPeriods(_)
        | Op::SetClock(_)
        | Op::PromoteMember(_)
        | Op::RemoveMember(_)
        | Op::RemoveProber(_)
        | Op::RecoverInvitation(_)
        | Op::CreateToken(_)
        | Op::UseToken(_)
        | Op::AcceptTargets(_)
        | Op::RevokeGrants(_)
        | Op::StartDrill(_)
        | Op::AbortDrill(_)
        | Op::UnscheduleDrill(_)
        | Op::PlanMaintenance(_)
        | Op::EndMaintenance(_)
        | Op::DecideGameDay(_)
        | Op::PublishNews(_)
        | Op::RetryNotifications(_)
        | Op::EndSilence(_)
        | Op::ReceiverEvent(_)
        | Op::Annotate(_) => false,
    }
}
