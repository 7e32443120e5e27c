//! Parses the tokens of a query into a tree. The tree keeps only what planning needs, and the place
//! of each part. Any name may be a function, because each server has its own set of them.

use std::ops::Range;

use super::tokens::{Kind, Token, ValidationError};

/// Limits for the recursion of the parser, and of the code that walks the tree.
const DEPTH_MAX: usize = 48;
const OPERATORS_MAX: usize = 200;
/// The binary operators. Later groups bind more tightly.
const OPERATORS: [&[&str]; 6] = [
    &["or"],
    &["and", "unless"],
    &["==", "!=", "<=", ">=", "<", ">", "</", ">/"],
    &["+", "-"],
    &["*", "/", "%", "atan2"],
    &["^"],
];
const POWER_LEVEL: usize = OPERATORS.len() - 1;
/// These functions need a range, as do those that end in `_over_time`.
const OVER_RANGES: [&str; 8] =
    ["rate", "irate", "increase", "delta", "idelta", "deriv", "changes", "resets"];

#[derive(Debug, Clone)]
pub(super) struct Expr {
    pub(super) span: Range<usize>,
    pub(super) form: Form,
}

#[derive(Debug, Clone)]
pub(super) enum Form {
    Number(f64),
    Text,
    Selector(Vec<Matcher>),
    /// A range of a selector, or a subquery.
    Range {
        of: Box<Expr>,
        length: Length,
        is_subquery: bool,
    },
    /// A function or an aggregation, with its name in lower case.
    Call {
        name: String,
        arguments: Vec<Expr>,
        grouping: Option<Grouping>,
    },
    /// `is_plain` is false with `bool`, `group_left`, `group_right` and `fill`.
    Binary {
        operator: &'static str,
        sides: Box<[Expr; 2]>,
        is_plain: bool,
    },
    Parentheses(Box<Expr>),
    /// An expression with a sign, `offset`, `@`, `anchored` or `smoothed`.
    Modified(Box<Expr>),
}

/// The clause of an aggregation.
#[derive(Debug, Clone)]
pub(super) enum Grouping {
    By(Vec<String>),
    Without,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Length {
    Window,
    Seconds(f64),
    Computed,
}

/// A condition of a selector. The name of the metric is a condition on `__name__`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Matcher {
    /// Both are as written, with their quotes.
    pub(super) label: String,
    pub(super) value: String,
    pub(super) operator: &'static str,
}

impl Expr {
    /// This expression and all inside it, from left to right.
    pub(super) fn parts(&self) -> Vec<&Expr> {
        let (mut parts, mut open) = (Vec::new(), vec![self]);
        while let Some(part) = open.pop() {
            parts.push(part);
            match &part.form {
                Form::Number(_) | Form::Text | Form::Selector(_) => {}
                Form::Range { of, .. } | Form::Parentheses(of) | Form::Modified(of) => {
                    open.push(of);
                }
                Form::Call { arguments, .. } => open.extend(arguments.iter().rev()),
                Form::Binary { sides, .. } => open.extend(sides.iter().rev()),
            }
        }
        parts
    }

    /// Whether this expression reads no series.
    pub(super) fn is_constant(&self) -> bool {
        self.parts().iter().all(|part| !matches!(part.form, Form::Selector(_)))
    }

    /// The length of this expression if it is a range.
    pub(super) fn range(&self) -> Option<Length> {
        match &self.form {
            Form::Range { length, .. } => Some(*length),
            Form::Parentheses(of) | Form::Modified(of) => of.range(),
            Form::Number(_)
            | Form::Text
            | Form::Selector(_)
            | Form::Call { .. }
            | Form::Binary { .. } => None,
        }
    }
}

pub(super) fn parse(query: &str, tokens: &[Token]) -> Result<Expr, ValidationError> {
    let mut parser = Parser { query, tokens, next: 0, depth: 0, operators: 0 };
    let expr = parser.expr(0)?;
    if parser.token().kind != Kind::End {
        return Err(parser.expected("an operator or the end of the query"));
    }
    if expr.range().is_some() || matches!(expr.form, Form::Text) {
        let message = "the query must give numbers, not a range or a string".to_owned();
        return Err(ValidationError { at: expr.span.start, message });
    }
    Ok(expr)
}

struct Parser<'a> {
    query: &'a str,
    tokens: &'a [Token],
    next: usize,
    depth: usize,
    operators: usize,
}

impl<'a> Parser<'a> {
    fn token(&self) -> &'a Token {
        &self.tokens[self.next.min(self.tokens.len() - 1)]
    }

    fn text(&self) -> &'a str {
        &self.query[self.token().span.clone()]
    }

    fn take(&mut self) -> &'a str {
        let text = self.text();
        self.next += 1;
        text
    }

    /// Takes the next token if it is one of these symbols or keywords.
    fn take_any(&mut self, words: &[&'static str]) -> Option<&'static str> {
        let word = words.iter().find(|word| word.eq_ignore_ascii_case(self.text()))?;
        self.next += 1;
        Some(word)
    }

    fn skip(&mut self, word: &'static str) -> bool {
        self.take_any(&[word]).is_some()
    }

    fn need(&mut self, word: &'static str) -> Result<(), ValidationError> {
        if self.skip(word) { Ok(()) } else { Err(self.expected(&format!("{word:?}"))) }
    }

    fn error(&self, message: String) -> ValidationError {
        ValidationError { at: self.token().span.start, message }
    }

    fn expected(&self, what: &str) -> ValidationError {
        if self.token().kind == Kind::End {
            return self.error(format!("expected {what}, but the query ends"));
        }
        let found: String = self.text().chars().take(40).collect();
        self.error(format!("expected {what}, found {found:?}"))
    }

    /// Makes an expression that ends with the last taken token.
    fn since(&self, start: usize, form: Form) -> Expr {
        Expr { span: start..self.tokens[self.next - 1].span.end, form }
    }

    fn count_operator(&mut self) -> Result<(), ValidationError> {
        self.operators += 1;
        if self.operators > OPERATORS_MAX {
            return Err(self.error(format!("more than {OPERATORS_MAX} operators")));
        }
        Ok(())
    }

    /// Reads an expression whose operators are in the groups from `level_min` on.
    fn expr(&mut self, level_min: usize) -> Result<Expr, ValidationError> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(self.error(format!("nested more than {DEPTH_MAX} levels deep")));
        }
        let mut left = self.operand()?;
        while let Some((level, operator)) = (level_min..OPERATORS.len())
            .find_map(|level| Some((level, self.take_any(OPERATORS[level])?)))
        {
            self.count_operator()?;
            let is_plain = self.matching()?;
            let is_plain = !self.fills()? && is_plain;
            let right = self.expr((level + 1).min(POWER_LEVEL))?;
            let (start, sides) = (left.span.start, Box::new([left, right]));
            left = self.since(start, Form::Binary { operator, sides, is_plain });
        }
        self.depth -= 1;
        Ok(left)
    }

    /// Reads the modifiers of a binary operator, and returns whether the operator is plain.
    fn matching(&mut self) -> Result<bool, ValidationError> {
        let is_plain = !self.skip("bool");
        if self.take_any(&["on", "ignoring"]).is_none() {
            return Ok(is_plain);
        }
        self.labels()?;
        if self.take_any(&["group_left", "group_right"]).is_none() {
            return Ok(is_plain);
        }
        if self.text() == "(" {
            self.labels()?;
        }
        Ok(false)
    }

    /// Reads modifiers such as `fill(0)`, and returns whether there are any. A metric can have the
    /// name `fill` too.
    fn fills(&mut self) -> Result<bool, ValidationError> {
        let first = self.next;
        while self.tokens.get(self.next + 1).is_some_and(|t| &self.query[t.span.clone()] == "(")
            && self.take_any(&["fill", "fill_left", "fill_right"]).is_some()
        {
            self.count_operator()?;
            self.atom()?;
        }
        Ok(self.next > first)
    }

    fn operand(&mut self) -> Result<Expr, ValidationError> {
        let start = self.token().span.start;
        if self.take_any(&["-", "+"]).is_some() {
            let signed = self.expr(POWER_LEVEL)?;
            return Ok(self.since(start, Form::Modified(Box::new(signed))));
        }
        let form = self.atom()?;
        let mut expr = self.since(start, form);
        while let Some(suffix) = self.take_any(&["[", "offset", "@", "anchored", "smoothed"]) {
            self.count_operator()?;
            if matches!(suffix, "offset" | "@") {
                self.time()?;
            }
            let form =
                if suffix == "[" { self.range(expr)? } else { Form::Modified(Box::new(expr)) };
            expr = self.since(start, form);
        }
        Ok(expr)
    }

    fn atom(&mut self) -> Result<Form, ValidationError> {
        match self.token().kind {
            Kind::Number(value) => {
                self.next += 1;
                Ok(Form::Number(value))
            }
            Kind::Quoted => {
                self.next += 1;
                Ok(Form::Text)
            }
            Kind::Name => self.named(),
            Kind::Symbol if self.text() == "{" => self.selector(None),
            Kind::Symbol if self.text() == "(" => {
                self.next += 1;
                let inner = self.expr(0)?;
                self.need(")")?;
                Ok(Form::Parentheses(Box::new(inner)))
            }
            Kind::Symbol | Kind::Window | Kind::End => {
                Err(self.expected("a metric, a function or a number"))
            }
        }
    }

    /// Reads what begins with a name: a call, a selector, `Inf` or `NaN`.
    fn named(&mut self) -> Result<Form, ValidationError> {
        if let Some(word) = self.take_any(&["inf", "nan"]) {
            return Ok(Form::Number(if word == "inf" { f64::INFINITY } else { f64::NAN }));
        }
        let at = self.token().span.start;
        let written = self.take();
        let mut grouping = self.grouping()?;
        if grouping.is_none() && self.text() != "(" {
            return self.selector(Some(written));
        }
        self.need("(")?;
        let arguments = self.list(")", |parser| parser.expr(0))?;
        if grouping.is_none() {
            grouping = self.grouping()?;
        }
        let name = written.to_ascii_lowercase();
        let needs_range = OVER_RANGES.contains(&name.as_str()) || name.ends_with("_over_time");
        if needs_range && arguments.iter().all(|argument| argument.range().is_none()) {
            let message = format!("{name} needs a range, as in {name}(metric[5m])");
            return Err(ValidationError { at, message });
        }
        Ok(Form::Call { name, arguments, grouping })
    }

    fn grouping(&mut self) -> Result<Option<Grouping>, ValidationError> {
        let Some(word) = self.take_any(&["by", "without"]) else { return Ok(None) };
        let unquote = |label: &str| label.trim_matches(['"', '\'', '`']).to_owned();
        let labels = self.labels()?.into_iter().map(unquote).collect();
        Ok(Some(if word == "by" { Grouping::By(labels) } else { Grouping::Without }))
    }

    /// Reads items with commas between them, and the symbol `close`.
    fn list<T>(
        &mut self,
        close: &'static str,
        item: impl Fn(&mut Self) -> Result<T, ValidationError>,
    ) -> Result<Vec<T>, ValidationError> {
        let mut items = Vec::new();
        while !self.skip(close) {
            items.push(item(self)?);
            if !self.skip(",") && self.text() != close {
                return Err(self.expected(&format!("\",\" or {close:?}")));
            }
        }
        Ok(items)
    }

    fn label(&mut self) -> Result<&'a str, ValidationError> {
        if !matches!(self.token().kind, Kind::Name | Kind::Quoted) {
            return Err(self.expected("the name of a label"));
        }
        Ok(self.take())
    }

    fn labels(&mut self) -> Result<Vec<&'a str>, ValidationError> {
        self.need("(")?;
        self.list(")", Self::label)
    }

    fn selector(&mut self, name: Option<&str>) -> Result<Form, ValidationError> {
        let at = self.token().span.start;
        let mut matchers = Vec::from_iter(name.map(|name| metric(format!("\"{name}\""))));
        if self.skip("{") {
            matchers.extend(self.list("}", Self::matcher)?);
        }
        if matchers.is_empty() {
            return Err(ValidationError {
                at,
                message: "a selector needs a name or a label".to_owned(),
            });
        }
        Ok(Form::Selector(matchers))
    }

    fn matcher(&mut self) -> Result<Matcher, ValidationError> {
        let is_quoted = self.token().kind == Kind::Quoted;
        let label = self.label()?.to_owned();
        let Some(operator) = self.take_any(&["=", "!=", "=~", "!~"]) else {
            return if is_quoted {
                Ok(metric(label))
            } else {
                Err(self.expected("=, !=, =~ or !~"))
            };
        };
        if self.token().kind != Kind::Quoted {
            return Err(self.expected("a value in quotes"));
        }
        Ok(Matcher { label, operator, value: self.take().to_owned() })
    }

    /// Reads the rest of `[5m]` or `[5m:30s]`.
    fn range(&mut self, of: Expr) -> Result<Form, ValidationError> {
        let length = self.length()?;
        let is_subquery = self.skip(":");
        if is_subquery && self.text() != "]" {
            self.length()?;
        }
        if !is_subquery && self.text() == "]" && !matches!(of.form, Form::Selector(_)) {
            let message = "only a selector can have a range; a subquery is written [5m:]";
            return Err(self.error(message.to_owned()));
        }
        self.need("]")?;
        Ok(Form::Range { of: Box::new(of), length, is_subquery })
    }

    fn length(&mut self) -> Result<Length, ValidationError> {
        if self.token().kind == Kind::Window {
            self.next += 1;
            return Ok(Length::Window);
        }
        let error = self.expected("a duration such as 5m, or {{.window}}");
        match self.expr(0).map(|length| length.form) {
            Ok(Form::Number(seconds)) if seconds > 0.0 => Ok(Length::Seconds(seconds)),
            Ok(Form::Binary { .. } | Form::Parentheses(_) | Form::Call { .. }) => {
                Ok(Length::Computed)
            }
            Ok(_) | Err(_) => Err(error),
        }
    }

    /// Reads the value of `offset` or `@`.
    fn time(&mut self) -> Result<(), ValidationError> {
        self.take_any(&["-", "+"]);
        if matches!(self.token().kind, Kind::Number(_) | Kind::Window) {
            self.next += 1;
            return Ok(());
        }
        let error = self.expected("a duration or a time");
        match self.atom() {
            Ok(Form::Parentheses(_) | Form::Call { .. }) => Ok(()),
            Ok(_) | Err(_) => Err(error),
        }
    }
}

pub(super) fn metric(quoted_name: String) -> Matcher {
    Matcher { label: "__name__".to_owned(), operator: "=", value: quoted_name }
}
