//! The command `context`: manages the named connection settings in the user's `contexts.yaml`.

use std::process::ExitCode;

use probity_proto::names;
use serde_json::{Value, json};

use crate::args::{ContextAddArgs, ContextCommand, Format, Global};
use crate::client::settings::{Context, Contexts, checked_namespace};
use crate::render::cells::{cell, optional};
use crate::render::output::{Table, print_json, print_lines, print_out};
use crate::{Fail, Outcome};

pub(crate) fn run(command: ContextCommand, global: &Global) -> Outcome {
    match command {
        ContextCommand::List => list(global),
        ContextCommand::Use { name } => choose(&name),
        ContextCommand::Add(args) => add(args, global),
    }
}

fn list(global: &Global) -> Outcome {
    let contexts = Contexts::load()?;
    let current = global.context.as_ref().or(contexts.current.as_ref());
    let items: Vec<Value> = contexts
        .contexts
        .iter()
        .map(|(name, c)| {
            // The token itself is never printed.
            json!({
                "name": name,
                "current": Some(name) == current,
                "server": c.server,
                "tlsDir": c.tls_dir,
                "namespace": c.namespace,
                "token": c.token.is_some(),
            })
        })
        .collect();
    if global.output.format() == Format::Json {
        print_json(&json!({"items": items}));
        return Ok(ExitCode::SUCCESS);
    }
    if items.is_empty() {
        print_out!(
            "no contexts; create one with `probity context add NAME --server HOST:PORT --tls-dir \
             DIR`"
        );
        return Ok(ExitCode::SUCCESS);
    }
    let mut table = Table::new(&["CURRENT", "NAME", "SERVER", "TLS DIR", "NAMESPACE", "TOKEN"]);
    for (name, context) in &contexts.contexts {
        table.row([
            if Some(name) == current { "*" } else { "" }.to_owned(),
            cell(name),
            cell(context.server.join(",")),
            optional(&context.tls_dir.as_ref().map(|dir| dir.display())),
            optional(&context.namespace),
            optional(&context.token.as_ref().map(|_| "yes")),
        ]);
    }
    print_lines(&table.lines());
    Ok(ExitCode::SUCCESS)
}

fn choose(name: &str) -> Outcome {
    let mut contexts = Contexts::load()?;
    contexts.get(name)?;
    contexts.current = Some(name.to_owned());
    contexts.save()?;
    print_out!("using context {name}");
    Ok(ExitCode::SUCCESS)
}

fn add(args: ContextAddArgs, global: &Global) -> Outcome {
    names::check_party(&args.name).map_err(Fail::misuse)?;
    let namespace = global.namespace.as_deref().map(checked_namespace).transpose()?;
    let token = args.token_file.as_deref().map(super::ca::read_token).transpose()?;
    // The path must be absolute, because commands run in any directory.
    let tls_dir =
        global.tls_dir.as_ref().map(|d| std::path::absolute(d).unwrap_or_else(|_| d.clone()));
    let context = Context { server: global.server.clone(), tls_dir, namespace, token };
    let mut contexts = Contexts::load()?;
    let known = contexts.contexts.insert(args.name.clone(), context).is_some();
    if contexts.current.is_none() {
        contexts.current = Some(args.name.clone());
    }
    let path = contexts.save()?;
    print_out!(
        "context {} {} {}",
        args.name,
        if known { "replaced in" } else { "added to" },
        path.display()
    );
    Ok(ExitCode::SUCCESS)
}
