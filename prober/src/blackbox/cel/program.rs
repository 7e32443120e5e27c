//! Compiles and evaluates one CEL expression. Its only variable is `body`.
//!
//! The crate `cel` has no type checker and no limits. So one pass over the parsed expression checks
//! its names, and adds the calls of [`super::bounds`].

use std::sync::{Arc, LazyLock};
use std::time::Instant;

use cel::common::ast::{CallExpr, EntryExpr, Expr, LiteralValue, operators};
use cel::common::types::{CelBool, CelDouble, CelList, CelMap, CelMapKey, CelNull, CelString};
use cel::common::value::Val;
use cel::{Context, Env, IdedExpr};
use probity_server::panics;
use serde_json::Value;

use super::bounds;
use super::refusal::Refusal;
use crate::run::TARGET;

/// Limit for the text of an expression.
const TEXT_BYTES_MAX: usize = 16 << 10;
/// Limit for the depth of an expression, because evaluating it is recursive.
const DEPTH_MAX: usize = 40;
/// The stack of the parser and the interpreter. The parser allows about a thousand nested calls.
const STACK_BYTES: usize = 64 << 20;
/// Limit for an error message, which can quote a part of the body.
const MESSAGE_CHARS_MAX: usize = 200;

const TYPES: [&str; 10] =
    ["bool", "bytes", "double", "int", "list", "map", "null_type", "string", "type", "uint"];
const FUNCTIONS: [&str; 6] = ["contains", "dyn", "endsWith", "matches", "size", "startsWith"];

static STANDARD: LazyLock<Arc<Env>> = LazyLock::new(|| Arc::new(Env::stdlib()));

/// A compiled expression.
#[derive(Debug)]
pub(in crate::blackbox) struct Program(IdedExpr);

impl Program {
    pub(in crate::blackbox) fn compile(text: &str) -> Result<Program, Refusal> {
        if text.len() > TEXT_BYTES_MAX {
            let message = format!("{} bytes of CEL, expected at most {TEXT_BYTES_MAX}", text.len());
            return Err(Refusal::Unsupported(message));
        }
        let compile = || {
            let mut expression = cel::parser::Parser::new().parse(text).map_err(|failed| {
                let first = failed.errors.first().map_or("", |error| &error.msg);
                Refusal::Invalid(format!("invalid CEL: {}", shortened(first)))
            })?;
            prepare(&mut expression, &["body"], 0).map(|()| Program(expression))
        };
        on_large_stack(compile)
            .unwrap_or_else(|| Err(Refusal::Unsupported("cannot parse CEL".to_owned())))
    }

    /// Evaluates the expression, and gives up at `deadline`.
    pub(in crate::blackbox) fn evaluate(
        &self,
        body: &Value,
        deadline: Instant,
    ) -> Result<bool, String> {
        on_large_stack(|| self.evaluate_here(body, deadline))
            .unwrap_or_else(|| Err("the interpreter has failed".to_owned()))
    }

    fn evaluate_here(&self, body: &Value, deadline: Instant) -> Result<bool, String> {
        let mut context = Context::with_env(STANDARD.clone());
        bounds::install(&mut context, deadline)?;
        context.add_variable_as_val("body", converted(body));
        let value = cel::Value::resolve_val(&self.0, &context);
        let value = value.map_err(|error| shortened(&error.to_string()))?;
        let truth = value.downcast_ref::<CelBool>().map(|truth| *truth.inner());
        truth.ok_or_else(|| format!("the result is a {}, not a bool", value.get_type().name()))
    }
}

/// Runs recursive work on a thread of its own. Returns `None` if it cannot start, or panics.
fn on_large_stack<T: Send>(work: impl FnOnce() -> T + Send) -> Option<T> {
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
        let work = || panics::contain_call(TARGET, work).ok();
        thread.spawn_scoped(scope, work).ok()?.join().ok()?
    })
}

fn shortened(message: &str) -> String {
    message.chars().take(MESSAGE_CHARS_MAX).collect()
}

/// Converts JSON as Go does: every number is a double.
fn converted<'v>(json: &'v Value) -> Box<dyn Val + 'v> {
    match json {
        Value::Null => Box::new(CelNull),
        Value::Bool(truth) => Box::new(CelBool::from(*truth)),
        Value::Number(number) => Box::new(CelDouble::from(number.as_f64().unwrap_or(f64::NAN))),
        Value::String(text) => Box::new(CelString::from(text.as_str())),
        Value::Array(items) => {
            Box::new(CelList::from(items.iter().map(converted).collect::<Vec<_>>()))
        }
        Value::Object(fields) => {
            let fields = fields.iter().map(|(k, v)| (CelMapKey::from(k.as_str()), converted(v)));
            Box::new(CelMap::from(fields.collect::<std::collections::HashMap<_, _>>()))
        }
    }
}

/// Checks the names in an expression, and adds its limits. `variables` are the names in scope.
fn prepare(node: &mut IdedExpr, variables: &[&str], depth: usize) -> Result<(), Refusal> {
    if depth > DEPTH_MAX {
        return Err(Refusal::Unsupported(format!("CEL with more than {DEPTH_MAX} levels")));
    }
    let child = |node: &mut IdedExpr| prepare(node, variables, depth + 1);
    let item = |node: &mut IdedExpr| child(node).map(|()| wrap(node, bounds::BUILT));
    match &mut node.expr {
        Expr::Literal(_) => {}
        Expr::Ident(name) if variables.contains(&name.as_str()) => wrap(node, bounds::IN_TIME),
        Expr::Ident(name) if is_internal(name) || TYPES.contains(&name.as_str()) => {}
        Expr::Ident(name) => {
            return Err(Refusal::Invalid(format!("unknown CEL variable {name:?}, expected body")));
        }
        Expr::Select(select) => child(&mut select.operand)?,
        Expr::List(list) => list.elements.iter_mut().try_for_each(item)?,
        Expr::Map(map) => {
            for entry in &mut map.entries {
                let EntryExpr::MapEntry(entry) = &mut entry.expr else { return Err(no_messages()) };
                item(&mut entry.key)?;
                item(&mut entry.value)?;
            }
        }
        Expr::Call(call) => {
            check_call(call)?;
            // The crate recognises the step of `map` and `filter`, and appends without a copy.
            let is_append = matches!(call.args.first().map(|first| &first.expr),
                Some(Expr::Ident(name)) if is_internal(name));
            call.target.as_deref_mut().into_iter().chain(&mut call.args).try_for_each(child)?;
            if call.func_name == operators::ADD && !is_append {
                wrap(node, bounds::BUILT);
            }
        }
        Expr::Comprehension(each) => {
            child(&mut each.iter_range)?;
            wrap(&mut each.iter_range, bounds::IN_TIME);
            let inner = [variables, &[each.iter_var.as_str()]].concat();
            prepare(&mut each.loop_step, &inner, depth + 1)?;
        }
        Expr::Struct(_) | Expr::Unspecified => return Err(no_messages()),
    }
    Ok(())
}

fn no_messages() -> Refusal {
    Refusal::Unsupported("protobuf messages in CEL are not supported".to_owned())
}

/// Whether the parser made this name, for an operator or for the state of a loop.
fn is_internal(name: &str) -> bool {
    name.starts_with('@') || name.ends_with('_') && !name.bytes().any(|b| b.is_ascii_alphabetic())
}

/// Checks the name of a function, and translates a pattern from Go's syntax.
fn check_call(call: &mut CallExpr) -> Result<(), Refusal> {
    let name = call.func_name.as_str();
    if matches!(name, "timestamp" | "duration") || name.starts_with("get") {
        return Err(Refusal::Unsupported(format!("the CEL function {name} is not supported")));
    }
    let is_operator = is_internal(name) || name == operators::INDEX;
    if !is_operator && !FUNCTIONS.contains(&name) && !TYPES.contains(&name) {
        return Err(Refusal::Invalid(format!("unknown CEL function {name:?}")));
    }
    if let Some(Expr::Literal(LiteralValue::String(pattern))) =
        call.args.last_mut().map(|last| &mut last.expr).filter(|_| name == "matches")
    {
        let translated = probity_resources::blackbox::from_go(pattern.inner());
        *pattern = CelString::from(translated.map_err(Refusal::Unsupported)?);
    }
    Ok(())
}

/// Passes the value of an expression through a function.
fn wrap(node: &mut IdedExpr, function: &str) {
    let args = vec![std::mem::take(node)];
    node.expr = Expr::Call(CallExpr { func_name: function.to_owned(), target: None, args });
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde_json::json;

    use super::*;

    fn evaluate(text: &str, body: &Value, time: Duration) -> Result<bool, String> {
        Program::compile(text).expect(text).evaluate(body, Instant::now() + time)
    }

    #[test]
    fn expressions_have_the_values_that_they_have_in_go() {
        let body = json!({"s": "qux", "n": 2, "l": [1, 2, 3], "m": {"a": null}, "d": "\u{663}"});
        for (text, value) in [
            ("body.s == 'qux' && body.s.startsWith('q')", Some(true)),
            ("body.n == 2 && body.n > 1 && body.n + 1.0 == 3.0", Some(true)),
            ("type(body.n) == double && int(body.n) % 2 == 0", Some(true)),
            ("2 in body.l && size(body.l) == 3 && body['l'][0] == 1", Some(true)),
            ("body.l.filter(x, x > 1).map(x, x * 2.0) == [4.0, 6.0]", Some(true)),
            ("body.l.all(x, body.l.exists_one(y, x == y))", Some(true)),
            ("has(body.m.a) && !has(body.m.b) && body.m.a == null", Some(true)),
            (r"body.d.matches('\\d')", Some(false)),
            ("body.gone == 1 || true", Some(true)),
            ("body.gone == 1", None),
            ("body.n + 1 == 3", None),
            ("body.s", None),
        ] {
            let found = evaluate(text, &body, Duration::from_secs(600));
            assert_eq!(found.clone().ok(), value, "{text}: {found:?}");
        }
    }

    #[test]
    fn mistakes_are_distinguished_from_what_is_not_supported() {
        let deep = format!("1{} > 0", " + 1".repeat(DEPTH_MAX));
        let nested = format!("{}true{}", "(".repeat(4_000), ")".repeat(4_000));
        for (text, is_invalid) in [
            ("body.a ==", true),
            ("bdy.a == 1", true),
            ("body.a.lowerAscii() == 'a'", true),
            (&nested, true),
            ("timestamp(body.at) > timestamp(0)", false),
            (&deep, false),
        ] {
            let refusal = Program::compile(text).expect_err(text);
            assert_eq!(matches!(refusal, Refusal::Invalid(_)), is_invalid, "{text}: {refusal:?}");
        }
    }

    #[test]
    fn deepest_expression_fits_the_stack() {
        let text = format!("body{} > 0.0", " + body".repeat(DEPTH_MAX - 1));
        assert_eq!(evaluate(&text, &json!(1), Duration::from_secs(600)), Ok(true));
    }

    #[test]
    fn time_and_memory_are_limited() {
        let body = json!({"l": vec![0; 1_000], "s": "x".repeat(1 << 20)});
        let endless = "body.l.all(a, body.l.all(b, body.l.all(c, body.l.all(d, true))))";
        let late = evaluate(endless, &body, Duration::from_millis(20)).expect_err("too slow");
        assert!(late.contains("the probe's time is over"), "{late}");
        let large = evaluate("size(body.l.map(a, body.s)) > 0", &body, Duration::from_secs(600));
        assert!(large.as_ref().is_err_and(|e| e.contains("more than 64 MiB")), "{large:?}");
    }
}
