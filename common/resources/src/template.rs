//! Templates for the texts of notifications, in the syntax of Jinja, such as `PAGE: {{ summary }}`.
//!
//! People write templates in a `Receiver`. `check` finds the errors in a template when the
//! resource is applied, and [`render`] fills in the values when an alert is sent.
//!
//! A template must not be able to hang or crash the leader. It can print values, choose with `if`,
//! and loop over a value. It cannot combine strings into new ones, because doubling a string
//! repeatedly would fill the memory. Each rendering has a limit for its steps and for its output.

use std::io::{self, Write};

use html_escape::encode_double_quoted_attribute;
use minijinja::machinery::{Span, Token, ast, parse, tokenize};
use minijinja::syntax::SyntaxConfig;
use minijinja::value::{Serde, Value, ValueKind, ValueOrKwargs};
use minijinja::{Environment, Error, ErrorKind};
use probity_proto::text::shorten;

use super::read::suggest;
pub use escaping::Escaping;
use printing::printed;

mod escaping;
mod printing;

/// Limit for the length of a template.
const TEMPLATE_BYTES_MAX: usize = 8_192;
/// Limit for the number of tokens in one template tag, such as `{{ a.b }}`. The template library
/// recurses for each token, so a very long chain such as `a.b.c...` would overflow the stack.
///
/// `BRANCHES_MAX`, below, protects the stack from too many `if`, `elif` and `for` tags.
const TAG_TOKENS_MAX: usize = 48;
const BRANCHES_MAX: usize = 32;
/// Limit for the steps of one rendering. A loop over the labels takes about ten steps per label.
const FUEL: u64 = 20_000;
/// Limit for the size of the text that a template produces. No notification receiver would display
/// a longer text.
const OUTPUT_BYTES_MAX: usize = 64 << 10;

/// The values that a template can use, with their meaning.
pub const VARIABLES: &[(&str, &str)] = &[
    ("status", "firing or resolved"),
    ("summary", "what is broken for users, and how badly"),
    ("description", "the start time, the impact, the affected zones, and the cause"),
    ("next_step", "the next step; empty when the alert is resolved"),
    ("severity", "page, for example"),
    ("alertname", "ProbityErrorBudgetBurn, for example"),
    ("namespace", "the namespace of the alert"),
    ("service", "the service of the SLO"),
    ("slo", "the SLO"),
    ("rule", "the alert rule"),
    ("labels", "all labels of the alert, such as labels.team"),
    ("annotations", "all annotations of the alert, such as annotations.runbook_url"),
    ("starts_at", "when the alert fired, as in 2026-12-17T13:00:05Z"),
    ("ends_at", "when the alert was resolved; empty while it fires"),
    ("cluster", "the name of the Probity cluster"),
    ("receiver", "the name of the receiver"),
    ("heading", "the summary with FIRING or RESOLVED in front"),
    ("text", "the description, the next step, and notes such as a delay"),
    ("target", "the URL or address that fails; may be empty"),
    ("http_status", "the status of the bad response, such as 503; may be empty"),
    ("response", "the start of the body of the bad response; may be empty"),
    ("url", "the page of the incident; empty without externalUrl"),
    ("trace_url", "the trace of a failed run; empty without traceUrl, and in a resolve"),
    ("tone", "page for any urgent alert, or else ticket, resolved or test"),
];
const FILTERS: [&str; 9] =
    ["upper", "lower", "trim", "default", "truncate", "items", "html", "markdown", "no_mentions"];

/// An error in a template.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TemplateProblem {
    /// The line in the template, from 1.
    pub(crate) line: usize,
    /// The column in the line, counted in characters from 1.
    pub(crate) column: usize,
    pub(crate) message: String,
    pub(crate) hint: String,
}

/// Returns the errors in a template, ordered by position.
pub(crate) fn check(template: &str) -> Vec<TemplateProblem> {
    let mut checker = Checker { template, loop_variables: vec!["loop"], problems: Vec::new() };
    if template.len() > TEMPLATE_BYTES_MAX {
        let message = format!("the template has {} bytes", template.len());
        checker.add(0, message, format!("expected at most {TEMPLATE_BYTES_MAX}"));
        return checker.problems;
    }
    checker.limit_depth();
    if !checker.problems.is_empty() {
        return checker.problems;
    }
    match parse(template, "template", Default::default()) {
        Ok(tree) => checker.statement(&tree),
        Err(error) => checker.broken(&error),
    }
    if checker.problems.is_empty()
        && let Err(error) = environment().template_from_str(template).map(drop)
    {
        checker.broken(&error);
    }
    checker.problems
}

/// Collects the errors while it visits all parts of a template.
struct Checker<'t> {
    template: &'t str,
    /// The variables of the loops that enclose the current position.
    loop_variables: Vec<&'t str>,
    problems: Vec<TemplateProblem>,
}

impl<'t> Checker<'t> {
    fn add(&mut self, offset: usize, message: impl Into<String>, hint: impl Into<String>) {
        let before = self.template.get(..offset).unwrap_or(self.template);
        let line = before.rsplit('\n').next().unwrap_or_default();
        self.problems.push(TemplateProblem {
            line: before.matches('\n').count() + 1,
            column: line.chars().count() + 1,
            message: message.into(),
            hint: hint.into(),
        });
    }

    /// Reports a template that is nested too deeply to be parsed safely. Invalid tokens are left
    /// for the parser to report.
    fn limit_depth(&mut self) {
        let (mut in_tag, mut branches) = (0, 0);
        let tokens = tokenize(self.template, false, Default::default());
        for (token, span) in tokens.map_while(Result::ok) {
            match token {
                Token::VariableStart | Token::BlockStart | Token::TemplateData(_) => in_tag = 0,
                Token::VariableEnd | Token::BlockEnd => {}
                // `with`, `set`, `filter` and `autoescape` nest too, and are refused later.
                Token::Ident("if" | "elif" | "for" | "with" | "set" | "filter" | "autoescape")
                    if in_tag == 0 =>
                {
                    in_tag = 1;
                    branches += 1;
                }
                _ => in_tag += 1,
            }
            if in_tag > TAG_TOKENS_MAX || branches > BRANCHES_MAX {
                let hint = format!(
                    "expected at most {TAG_TOKENS_MAX} words and symbols in a tag, and \
                     {BRANCHES_MAX} tags with if, elif or for"
                );
                return self.add(span.start_offset as usize, "the template is too complex", hint);
            }
        }
    }

    fn refuse(&mut self, span: Span, what: &str) {
        let message = format!("{what} cannot be used here");
        self.add(span.start_offset as usize, message, "only values, `if` and `for` are allowed");
    }

    fn broken(&mut self, error: &Error) {
        let offset = error.range().map_or(0, |range| range.start);
        self.add(offset, reason(error), "");
    }

    fn statements(&mut self, all: &[ast::Stmt<'t>]) {
        all.iter().for_each(|statement| self.statement(statement));
    }

    fn statement(&mut self, statement: &ast::Stmt<'t>) {
        match statement {
            ast::Stmt::Template(template) => self.statements(&template.children),
            ast::Stmt::EmitRaw(_) => {}
            ast::Stmt::EmitExpr(emit) => self.expression(&emit.expr),
            ast::Stmt::IfCond(condition) => {
                self.expression(&condition.expr);
                self.statements(&condition.true_body);
                self.statements(&condition.false_body);
            }
            ast::Stmt::ForLoop(all) => self.for_loop(all),
            ast::Stmt::WithBlock(s) => self.refuse(s.span(), "with"),
            ast::Stmt::Set(s) => self.refuse(s.span(), "set"),
            ast::Stmt::SetBlock(s) => self.refuse(s.span(), "set"),
            ast::Stmt::AutoEscape(s) => self.refuse(s.span(), "autoescape"),
            ast::Stmt::FilterBlock(s) => self.refuse(s.span(), "filter"),
            ast::Stmt::Do(s) => self.refuse(s.span(), "do"),
        }
    }

    fn for_loop(&mut self, all: &ast::Spanned<ast::ForLoop<'t>>) {
        // A loop variable must not hold a text that the template has built.
        let values = match &all.iter {
            ast::Expr::Filter(filter) if filter.name == "items" => filter.expr.as_ref(),
            other => Some(other),
        };
        if !values.is_some_and(is_path) || all.recursive {
            self.refuse(all.span(), "a loop over anything but a variable");
        }
        self.expression(&all.iter);
        let outside = self.loop_variables.len();
        match &all.target {
            ast::Expr::List(list) => self.loop_variables.extend(list.items.iter().filter_map(name)),
            ast::Expr::Tuple(pair) => {
                self.loop_variables.extend(pair.items.iter().filter_map(name))
            }
            one => self.loop_variables.extend(name(one)),
        }
        all.filter_expr.iter().for_each(|condition| self.expression(condition));
        self.statements(&all.body);
        self.loop_variables.truncate(outside);
        self.statements(&all.else_body);
    }

    fn expression(&mut self, expression: &ast::Expr<'t>) {
        match expression {
            ast::Expr::Const(_) => {}
            ast::Expr::Var(variable) => self.variable(variable.id, variable.span()),
            ast::Expr::GetAttr(get) => self.expression(&get.expr),
            ast::Expr::GetItem(get) => {
                self.expression(&get.expr);
                self.expression(&get.subscript_expr);
            }
            ast::Expr::UnaryOp(operation) => self.expression(&operation.expr),
            ast::Expr::BinOp(operation) => {
                if !is_condition(operation.op) {
                    self.refuse(operation.span(), "an operator that makes a new value");
                }
                self.expression(&operation.left);
                self.expression(&operation.right);
            }
            ast::Expr::Compare(comparison) => {
                self.expression(&comparison.expr);
                comparison.ops.iter().for_each(|op| self.expression(&op.expr));
            }
            ast::Expr::IfExpr(choice) => {
                self.expression(&choice.test_expr);
                self.expression(&choice.true_expr);
                choice.false_expr.iter().for_each(|other| self.expression(other));
            }
            ast::Expr::List(list) => list.items.iter().for_each(|item| self.expression(item)),
            ast::Expr::Tuple(list) => list.items.iter().for_each(|item| self.expression(item)),
            ast::Expr::Filter(filter) => self.filter(filter),
            ast::Expr::Slice(s) => self.refuse(s.span(), "a slice"),
            ast::Expr::Test(s) => self.refuse(s.span(), "a test with `is`"),
            ast::Expr::Call(s) => self.refuse(s.span(), "a call"),
            ast::Expr::Map(s) => self.refuse(s.span(), "a mapping"),
        }
    }

    fn variable(&mut self, name: &str, span: Span) {
        let known: Vec<&str> = VARIABLES.iter().map(|(name, _)| *name).collect();
        if known.contains(&name) || self.loop_variables.contains(&name) {
            return;
        }
        let hint = match suggest(name, &known) {
            Some(near) => format!("did you mean {near:?}?"),
            None => format!("known here: {}", known.join(", ")),
        };
        self.add(span.start_offset as usize, format!("unknown variable {name:?}"), hint);
    }

    fn filter(&mut self, filter: &ast::Spanned<ast::Filter<'t>>) {
        if !FILTERS.contains(&filter.name) {
            let offset = filter.span().start_offset as usize;
            let message = format!("unknown filter {:?}", filter.name);
            self.add(offset, message, format!("known here: {}", FILTERS.join(", ")));
        }
        filter.expr.iter().for_each(|value| self.expression(value));
        for argument in &filter.args {
            match argument {
                ast::CallArg::Pos(value) | ast::CallArg::Kwarg(_, value) => self.expression(value),
                ast::CallArg::PosSplat(value) | ast::CallArg::KwargSplat(value) => {
                    self.refuse(value.span(), "argument unpacking with * or **");
                }
            }
        }
    }
}

/// Whether the expression is a variable, such as `labels`, or a field of a variable.
fn is_path(expression: &ast::Expr<'_>) -> bool {
    match expression {
        ast::Expr::Var(_) => true,
        ast::Expr::GetAttr(get) => is_path(&get.expr),
        _ => false,
    }
}

fn name<'t>(expression: &ast::Expr<'t>) -> Option<&'t str> {
    match expression {
        ast::Expr::Var(variable) => Some(variable.id),
        _ => None,
    }
}

/// Whether a binary operator compares values (such as `==` and `in`) or combines conditions (`and`,
/// `or`). Templates may use only these binary operators. The others create new values, so a
/// template could use them to fill the memory with a huge string.
fn is_condition(operator: ast::BinOpKind) -> bool {
    use ast::BinOpKind as Op;
    match operator {
        Op::Eq | Op::Ne | Op::Lt | Op::Lte | Op::Gt | Op::Gte | Op::ScAnd | Op::ScOr | Op::In => {
            true
        }
        Op::Add | Op::Sub | Op::Mul | Op::Div | Op::FloorDiv | Op::Rem | Op::Pow | Op::Concat => {
            false
        }
    }
}

fn reason(error: &Error) -> String {
    error.detail().map_or_else(|| error.kind().to_string(), str::to_owned)
}

/// Converts the input of a template filter such as `upper` to a string.
///
/// Rejects lists and mappings. Converting a list to a string doubles each backslash in its items.
/// So a template could grow a string exponentially, by wrapping it in a list and converting it
/// again and again.
fn text(value: &Value) -> Result<String, Error> {
    if value.as_object().is_some() {
        return Err(Error::new(ErrorKind::InvalidOperation, "this filter needs a string"));
    }
    Ok(value.to_string())
}

/// Applies a filter that escapes. It refuses a long text, because each use can double the length.
fn escaped(value: &Value, escape: fn(&str) -> String) -> Result<String, Error> {
    match text(value)? {
        text if text.len() <= OUTPUT_BYTES_MAX => Ok(escape(&text)),
        _ => Err(Error::new(ErrorKind::InvalidOperation, "the text is too long")),
    }
}

fn environment() -> Environment<'static> {
    let mut environment = Environment::empty();
    environment.set_debug(false);
    environment.set_fuel(Some(FUEL));
    // A line with only a tag leaves no empty line.
    let syntax = SyntaxConfig::builder().trim_blocks(true).lstrip_blocks(true).build();
    environment.set_syntax(syntax.expect("the default delimiters are valid"));
    environment.add_filter("upper", |value: Value| text(&value).map(|t| t.to_uppercase()));
    environment.add_filter("lower", |value: Value| text(&value).map(|t| t.to_lowercase()));
    environment.add_filter("trim", |value: Value| text(&value).map(|t| t.trim().to_owned()));
    environment.add_filter("truncate", |value: Value, length: usize| {
        text(&value).map(|t| shorten(&t, length))
    });
    environment.add_filter("html", |value: Value| {
        escaped(&value, |text| encode_double_quoted_attribute(text).into_owned())
    });
    environment.add_filter("markdown", |value: Value| escaped(&value, escaping::markdown));
    environment.add_filter("no_mentions", |value: Value| escaped(&value, escaping::no_mentions));
    environment.add_filter(
        "default",
        |value: Value, other: ValueOrKwargs| {
            if value.is_true() { value } else { other.into_value() }
        },
    );
    environment.add_filter("items", |map: Value| -> Result<Vec<Value>, Error> {
        if map.kind() != ValueKind::Map {
            return Err(Error::new(ErrorKind::InvalidOperation, "items needs a mapping"));
        }
        let keys = map.try_iter()?;
        keys.map(|key| Ok(Value::from(vec![key.clone(), map.get_item(&key)?]))).collect()
    });
    environment
}

/// An output buffer. A write fails if it would exceed `OUTPUT_BYTES_MAX`.
#[derive(Default)]
struct Output(Vec<u8>);

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.0.len() + bytes.len() > OUTPUT_BYTES_MAX {
            return Err(io::Error::other("the text is too long"));
        }
        self.0.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Fills in the values of a template. `values` is an object with the [`VARIABLES`]. The error says
/// why there is no text, and on which line.
pub fn render(template: &str, values: &serde_json::Value) -> Result<String, String> {
    fill(template, values, Escaping::None)
}

/// Like [`render`], for the body of a request. Each value is escaped for `content_type`.
pub fn render_body(
    template: &str,
    content_type: &str,
    values: &serde_json::Value,
) -> Result<String, String> {
    let escaping = Escaping::of(content_type)?;
    let body = fill(template, values, escaping)?;
    escaping.check(&body).map(|()| body)
}

/// Returns why a template gives an invalid body for a firing or a resolved example. Other errors
/// are left to `check`.
pub(crate) fn try_body(template: &str, content_type: &str) -> Option<String> {
    let escaping = Escaping::of(content_type).ok()?;
    ["firing", "resolved"].into_iter().find_map(|status| {
        let mut values: serde_json::Value =
            VARIABLES.iter().map(|(name, _)| (*name, "an example")).collect();
        values["status"] = status.into();
        values["labels"] = serde_json::json!({"severity": "page", "namespace": "shop"});
        values["annotations"] = serde_json::json!({"summary": "a", "description": "b"});
        escaping.check(&fill(template, &values, escaping).ok()?).err()
    })
}

fn fill(template: &str, values: &serde_json::Value, escaping: Escaping) -> Result<String, String> {
    // Check the template again: another version of Probity may have stored it, and may have
    // accepted a dangerous one.
    if let Some(problem) = check(template).first() {
        return Err(format!("line {}: {}", problem.line, problem.message));
    }
    let mut environment = environment();
    environment.set_formatter(move |output, _, value| {
        Ok(output.write_str(&escaping.apply(&printed(value)))?)
    });
    let mut output = Output::default();
    let rendered = environment
        .template_from_str(template)
        .and_then(|template| template.render_captured_to(Serde(values), &mut output).map(drop));
    rendered.map_err(|error| {
        let line = error.line().map_or_else(String::new, |line| format!("line {line}: "));
        format!("{line}{}", reason(&error))
    })?;
    let text = String::from_utf8_lossy(&output.0).trim().to_owned();
    if text.is_empty() { Err("the text is empty".to_owned()) } else { Ok(text) }
}

#[cfg(test)]
mod tests;
