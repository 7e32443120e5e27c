//! The command `gameday approve`: shows the plan of a waiting game day, and starts or rejects it.

use std::process::ExitCode;

use probity_api::{ApprovalRequest, PlannedStep};
use probity_pages::gameday_words as words;

use super::gameday::confirm;
use crate::args::{ApproveArgs, Format};
use crate::client::api::Api;
use crate::client::approval_request::{decide, status};
use crate::client::kind::Kind;
use crate::render::cells::{cell, date_time, duration};
use crate::render::output::{Column, Table, print_json, print_lines, print_out};
use crate::{Fail, Outcome};

const STEP_COLUMNS: &[Column<PlannedStep>] = &[
    ("STEP", words::step_name),
    ("ACTION", words::action),
    ("FOR", |step| duration(words::hold_seconds(step))),
    ("UNDO", |step| cell(&step.undo)),
    ("HOSTS", |step| cell(step.hosts.join(", "))),
];

pub(crate) async fn approve(api: &mut Api, args: ApproveArgs, format: Format) -> Outcome {
    let ApprovalRequest { number, actor, scheduled, expires_at, plan } = find(api, &args).await?;
    if args.reject {
        decide(api, &args.scenario, number, true).await?;
        print_out!("request {number} of {actor} is rejected");
        return Ok(ExitCode::SUCCESS);
    }
    if format != Format::Json || !args.yes {
        let by = if scheduled { "the schedule of " } else { "" };
        let until = date_time(expires_at);
        print_out!("{}: request {number} of {by}{actor}, valid until {until} UTC", plan.cluster);
        print_lines(&Table::of(STEP_COLUMNS, &[plan.load, plan.steps].concat()).lines());
    }
    if !args.yes && !confirm("start this plan now?")? {
        return Err(Fail::no("not approved"));
    }
    let name = decide(api, &args.scenario, number, false).await?;
    if format == Format::Json {
        print_json(&api.read(&api.item_path(Kind::GameDay, &name)).await?);
    } else {
        let report = format!("probity gameday report {name} -n {}", api.namespace);
        print_out!("{name} started; `{report}` shows its progress");
    }
    Ok(ExitCode::SUCCESS)
}

async fn find(api: &mut Api, args: &ApproveArgs) -> Result<ApprovalRequest, Fail> {
    let status = status(api, &args.scenario).await?;
    let is_meant = |number: u64| args.request.is_none_or(|meant| meant == number);
    status.request.filter(|request| is_meant(request.number)).ok_or_else(|| {
        let ended = status.attempts.iter().rfind(|ended| ended.request.is_some_and(is_meant));
        let end = ended.map(|ended| format!(" ({})", ended.message)).unwrap_or_default();
        let number = args.request.map(|number| format!(" {number}")).unwrap_or_default();
        Fail::no(format!("scenario {} has no waiting request{number}{end}", args.scenario))
    })
}
