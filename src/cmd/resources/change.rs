//! The commands `apply` and `diff`, with their review.

use std::process::ExitCode;

use probity_api::ChangeReview;
use probity_rpc::v1::{ApplyReply, ApplyRequest};

use crate::args::{ApplyArgs, ChangeArgs, Output};
use crate::client::api::{Api, request_id};
use crate::cmd::shared::apply::{
    accepted, parser_files, report, selector, send, warn_of_other_namespaces,
};
use crate::cmd::shared::files::read_files;
use crate::cmd::shared::parameters;
use crate::render::output::{paint, print_err, print_error, print_lines, print_text};
use crate::render::review_report::{self, ADVICE};
use crate::{Fail, Outcome, exit, last_release};

pub(crate) async fn apply(api: &mut Api, args: ApplyArgs, output: Output) -> Outcome {
    let ApplyArgs { change, dry_run } = args;
    let request = read_request(api, &change)?;
    let mut reply = ApplyReply::default();
    if dry_run || change.strict {
        reply = send(api, &ApplyRequest { dry_run: true, review: true, ..request.clone() }).await?;
    }
    let is_stopped = change.strict && !review_of(&reply).is_some_and(|review| review.passed);
    let is_dry = dry_run || is_stopped;
    if !is_dry {
        reply = ApplyReply { review_json: reply.review_json, ..send(api, &request).await? };
    }
    if reply.changes.is_empty() && reply.problems.is_empty() {
        print_err!("warning: the files contain no resources");
    }
    let mut code = ExitCode::SUCCESS;
    if output == Output::Markdown {
        accepted(&reply)?;
    } else {
        code = report(&reply, output.format(), is_dry)?;
    }
    print_review(&reply, &change, output);
    if is_stopped && !dry_run {
        print_err!("nothing was changed");
    }
    Ok(if is_stopped { ExitCode::from(exit::NO) } else { code })
}

/// Exits with 1 if a resource differs. With `--strict`, only if the review fails.
pub(crate) async fn diff(api: &mut Api, args: ChangeArgs, output: Output) -> Outcome {
    let request = read_request(api, &args)?;
    let reply =
        send(api, &ApplyRequest { dry_run: true, diff: true, review: true, ..request }).await?;
    if !reply.problems.is_empty() {
        return report(&reply, output.format(), true);
    }
    let differs: Vec<_> = reply.changes.iter().filter(|c| c.action != "unchanged").collect();
    if output == Output::Json {
        // The exit code is decided below, for all formats.
        let _ = report(&reply, output.format(), true)?;
    } else if output != Output::Markdown {
        for change in &differs {
            match &change.key {
                Some(key) if change.action == "deleted" => {
                    print_err!("{}/{} deleted", key.kind.to_ascii_lowercase(), key.name)
                }
                Some(_) | None => print_text(&change.diff),
            }
        }
        for warning in
            reply.losses.iter().chain(last_release::losses(&reply)).chain(&reply.new_grants)
        {
            print_err!("{warning}");
        }
    }
    print_review(&reply, &args, output);
    let passed = review_of(&reply).is_some_and(|review| review.passed);
    let is_fine = if args.strict { passed } else { differs.is_empty() };
    Ok(if is_fine { ExitCode::SUCCESS } else { ExitCode::from(exit::NO) })
}

/// Reads the files, and checks them against the flags.
fn read_request(api: &Api, args: &ChangeArgs) -> Result<ApplyRequest, Fail> {
    let files = read_files(&args.files.file)?;
    let values = parameters::read(&args.set)?;
    let has = |part: &str| files.iter().any(|file| file.text.contains(part));
    if args.prune || !values.is_empty() || has("namespace") || has("$(params.") {
        let parsed =
            probity_resources::parse_to_store(&parser_files(&files), &api.namespace, &values);
        if args.prune {
            // The coordinator rejects this too, but a misuse has its own exit code.
            parsed.check_prune().map_err(Fail::misuse)?;
        }
        if parsed.problems.is_empty() {
            parameters::check_used(&values, &parsed.parameters)?;
        }
        if args.strict
            && parsed.problems.is_empty()
            && let Some(warning) = &parsed.parameters.first_unfilled
        {
            print_err!("{warning}");
            return Err(Fail::no("--strict needs a value for each parameter; nothing was changed"));
        }
        if warn_of_other_namespaces(api, &parsed) && args.strict {
            return Err(Fail::no("--strict rejects another namespace; nothing was changed"));
        }
    }
    Ok(ApplyRequest {
        request_id: request_id(),
        files,
        prune: args.prune,
        prune_selector: args.selector.as_deref().map(selector).transpose()?.unwrap_or_default(),
        parameters: values,
        accept: args.accept.clone(),
        default_namespace: api.namespace.clone(),
        ..ApplyRequest::default()
    })
}

pub(crate) fn review_of(reply: &ApplyReply) -> Option<ChangeReview> {
    serde_json::from_str(&reply.review_json).ok()
}

/// Scripts read the standard output, so the review goes there only for its own flags.
fn print_review(reply: &ApplyReply, args: &ChangeArgs, output: Output) {
    if output == Output::Markdown {
        return print_text(&review_report::markdown(reply, review_of(reply).as_ref()));
    }
    let Some(review) = review_of(reply) else { return };
    let mut lines = review_report::lines(&review);
    if args.strict {
        let mut summary = format!("  {}", review.summary);
        summary.extend(review_report::way_out(&review).map(|flags| format!(" {ADVICE} {flags}")));
        lines.push(paint(review_report::verdict(&review)).then(summary));
    } else if !review.passed {
        lines.push(format!("warning: {}", review.summary).into());
    }
    if args.strict && output != Output::Json {
        print_lines(&lines);
    } else {
        lines.into_iter().for_each(print_error);
    }
}
