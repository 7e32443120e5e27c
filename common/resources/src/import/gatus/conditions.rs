//! Converts the conditions of an endpoint to the expectations of a probe.
//!
//! Gatus compares texts with `==` and `!=`, and whole numbers with the other operators. A condition
//! on a value with few possibilities, such as the status, is evaluated here for each of them.

use probity_proto::secret_refs::is_credential_name;
use probity_proto::units::parse_duration;
use regex::{Regex, escape};
use serde_json::{Value, json};

use super::operands::{Loss, NO_VARIABLE, glob_pattern, json_path, number_or_boolean};
use super::source::VARIABLE;
use crate::import::secrets::has_secret;

const DAY_MS: u64 = 86_400_000;
/// A shorter text under a name such as `auth` is taken for a state, such as `UP`.
const CREDENTIAL_BYTES_MIN: usize = 16;
const NO_EQUIVALENT: &str = "a probe of this kind has no equivalent";
pub(super) const CREDENTIAL: &str = "it may contain a credential";
const NEVER_HOLDS: &str = "no response can fulfil it";

/// How a probe keeps a condition.
pub(super) enum Kept {
    Exactly,
    Differently(&'static str),
    /// A run can be good although the condition fails in Gatus. The text says what is missing.
    Partly(&'static str),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Http,
    Dns,
    Tcp,
    Udp,
    Icmp,
    Tls,
    StartTls,
    Grpc,
    WebSocket,
    Ssh,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Operator {
    Equal,
    NotEqual,
    AtMost,
    AtLeast,
    Above,
    Below,
}
use Operator::*;

/// In the order in which Gatus looks for them, each with its meaning if the sides are swapped.
const OPERATORS: [(&str, Operator, Operator); 6] = [
    (" == ", Equal, Equal),
    (" != ", NotEqual, NotEqual),
    (" <= ", AtMost, AtLeast),
    (" >= ", AtLeast, AtMost),
    (" > ", Above, Below),
    (" < ", Below, Above),
];

fn find_operator(text: &str) -> Option<(&'static str, Operator, Operator)> {
    OPERATORS.into_iter().find(|(sign, ..)| text.contains(sign))
}

struct Condition<'t> {
    /// `len`, `has`, or empty.
    function: &'t str,
    /// In upper case, without brackets.
    placeholder: String,
    /// What follows `[BODY]`.
    path: &'t str,
    operator: Operator,
    value: &'t str,
}

fn argument<'t>(text: &'t str, function: &str) -> Option<&'t str> {
    text.strip_prefix(function)?.strip_prefix('(')?.strip_suffix(')')
}

/// Splits a side such as `len([BODY].items)` into its function, its placeholder and its path.
fn subject(side: &str) -> Option<(&str, String, &str)> {
    const PLACEHOLDERS: &str = "STATUS IP DNS_RCODE RESPONSE_TIME BODY CONNECTED \
        CERTIFICATE_EXPIRATION DOMAIN_EXPIRATION";
    let call = ["len", "has"].into_iter().find_map(|name| Some((name, argument(side, name)?)));
    let (function, inner) = call.unwrap_or(("", side));
    let (name, path) = inner.strip_prefix('[')?.split_once(']')?;
    let name = name.to_ascii_uppercase();
    let is_path = name == "BODY" && path.starts_with(['.', '[']);
    let is_known = PLACEHOLDERS.split(' ').any(|known| known == name);
    (is_path || is_known && path.is_empty()).then_some((function, name, path))
}

impl<'t> Condition<'t> {
    fn parse(text: &'t str) -> Result<Self, Loss> {
        if text.contains(" || [") {
            return Err("Gatus has no || (use any())");
        }
        let (sign, operator, swapped) =
            find_operator(text).ok_or("it has no operator between spaces")?;
        let mut sides = text.split(sign).map(str::trim);
        let left = sides.next().unwrap_or_default();
        let right = sides.next().unwrap_or_default();
        let ((function, placeholder, path), operator, value) = match (subject(left), subject(right))
        {
            (Some(found), None) => (found, operator, right),
            (None, Some(found)) => (found, swapped, left),
            (Some(_), Some(_)) => return Err("it compares two values of the response"),
            (None, None) => return Err("it has no placeholder that Gatus knows"),
        };
        let last_key = path.rsplit('.').next().unwrap_or_default();
        if is_credential_name(last_key) && value.len() >= CREDENTIAL_BYTES_MIN
            || value.contains("://") && has_secret(value)
        {
            return Err(CREDENTIAL);
        }
        Ok(Condition { function, placeholder, path, operator, value })
    }

    fn is_plain(&self) -> bool {
        argument(self.value, "pat").or(argument(self.value, "any")).is_none()
    }

    fn alternatives(&self) -> Vec<&'t str> {
        let any = argument(self.value, "any");
        any.map_or(vec![self.value], |list| list.split(',').map(str::trim).collect())
    }

    /// A regular expression for the texts that equal the value, between `start` and `end`.
    fn pattern(&self, start: &str, end: &str) -> Result<String, Loss> {
        if VARIABLE.is_match(self.value) {
            return Err(NO_VARIABLE);
        }
        if let Some(glob) = argument(self.value, "pat") {
            return Ok(format!("(?s){start}{}{end}", glob_pattern(glob)?));
        }
        let all: Vec<String> = self.alternatives().into_iter().map(escape).collect();
        Ok(match all.as_slice() {
            [one] => format!("{start}{one}{end}"),
            _ => format!("{start}({}){end}", all.join("|")),
        })
    }

    /// The value as a number. As in Gatus, it loses its fraction.
    fn number(&self) -> Result<i64, Loss> {
        let number = self.value.parse::<f64>().ok().filter(|number| number.abs() < 1e15);
        number.map(|number| number as i64).ok_or("its limit is not a number")
    }

    /// The value as a time: a duration, or a number of milliseconds.
    fn milliseconds(&self) -> Result<u64, Loss> {
        let duration = parse_duration(self.value).map(|us| us / 1_000);
        duration.or_else(|_| Ok(self.number()?.max(0).unsigned_abs()))
    }

    /// The candidates for which the condition holds.
    fn select<T: AsRef<str> + Clone>(&self, candidates: &[T]) -> Result<Vec<T>, Loss> {
        let filter = |holds: &dyn Fn(&str) -> bool| {
            candidates.iter().filter(|text| holds(text.as_ref())).cloned().collect()
        };
        let compare: fn(&i64, &i64) -> bool = match self.operator {
            Equal | NotEqual => {
                let regex =
                    Regex::new(&self.pattern("^", "$")?).or(Err("its pattern is invalid"))?;
                return Ok(filter(&|text| regex.is_match(text) == (self.operator == Equal)));
            }
            AtMost => i64::le,
            AtLeast => i64::ge,
            Above => i64::gt,
            Below => i64::lt,
        };
        let limit = self.number()?;
        Ok(filter(&|text| compare(&text.parse().unwrap_or(0), &limit)))
    }

    /// The one boolean for which the condition holds.
    fn boolean(&self) -> Result<bool, Loss> {
        match self.select(&["true", "false"])?.as_slice() {
            [one] => Ok(*one == "true"),
            _ => Err("it compares neither with true nor with false"),
        }
    }

    /// Whether a condition on a length only excludes zero.
    fn is_not_zero(&self) -> bool {
        matches!((self.operator, self.value), (Above | NotEqual, "0") | (AtLeast, "1"))
    }

    /// Whether a missing value fulfils the condition.
    fn is_negative(&self) -> bool {
        match self.function {
            "has" => self.boolean() == Ok(false),
            "len" => false,
            _ => self.operator == NotEqual,
        }
    }

    /// The JSONPaths of the values through which the path leads. If one of them is a list, a number
    /// or a boolean, Gatus takes it for the value of the whole path.
    fn parents(&self) -> Result<Vec<String>, Loss> {
        let ends = self.path.match_indices('.').map(|(at, _)| at).filter(|at| *at > 0);
        ends.map(|end| json_path(&self.path[..end])).collect()
    }

    /// How the assertion on an HTTP body keeps this condition.
    fn kept_in_body(&self) -> Kept {
        match (argument(self.value, "pat"), self.operator) {
            // A filter cannot tell an empty list from an empty object.
            _ if self.function == "has" && self.is_negative() && self.path.rfind('.') > Some(0) => {
                Kept::Partly("that has() also finds an empty list in the middle of this path")
            }
            _ if self.function == "len" && !self.is_not_zero() => Kept::Differently(
                "len() counts the characters of a text and the keys of an object, where Gatus \
                 counts their bytes",
            ),
            (Some(glob), NotEqual) if glob.contains('/') => {
                Kept::Partly("that pat() also finds this text without its slashes")
            }
            (Some(glob), operator) if operator == NotEqual || glob.contains(['/', '?', '[']) => {
                Kept::Differently("pat() does not ignore slashes")
            }
            (None, Equal) if !self.path.is_empty() && VARIABLE.is_match(self.value) => {
                Kept::Differently("a parameter equals only a string in JSON, and never a number")
            }
            (Some(_) | None, _) => Kept::Exactly,
        }
    }

    /// The assertion on the text of an HTTP body.
    fn on_text(&self) -> Result<Value, Loss> {
        let pick = |equal, other| if self.operator == Equal { equal } else { other };
        let part = argument(self.value, "pat")
            .and_then(|glob| glob.strip_circumfix('*', '*'))
            .filter(|part| !part.is_empty() && !part.contains(['*', '?', '[', '\\']));
        Ok(match (self.function, self.operator, part) {
            ("has", ..) if self.boolean()? => json!({"matches": r"\S"}),
            ("has", ..) => json!({"notMatches": r"\S"}),
            ("len", ..) if self.is_not_zero() => json!({"notMatches": r"^(\[\s*\])?$"}),
            ("len", ..) => return Err("it can count bytes or items (use expect.size, or count)"),
            (_, AtMost | AtLeast | Above | Below, _) => self.on_json()?,
            (.., Some(part)) => json!({pick("contains", "notContains"): part}),
            (_, Equal, None) if self.is_plain() => json!({"equals": self.value}),
            (_, Equal | NotEqual, None) => {
                json!({pick("matches", "notMatches"): self.pattern(r"^\s*", r"\s*$")?})
            }
        })
    }

    /// A filter's test that the JSON value at a path is one of the alternatives, in any type.
    fn equality(&self, path: &str) -> Result<String, Loss> {
        if VARIABLE.is_match(self.value) {
            return Err(NO_VARIABLE);
        }
        let spellings = |text: &str| number_or_boolean(text).into_iter().chain([Value::from(text)]);
        let all = self.alternatives().into_iter().flat_map(spellings);
        Ok(all.map(|one| format!("{path} == {one}")).collect::<Vec<_>>().join(" || "))
    }

    /// A filter's test that Gatus finds a value at the path.
    fn presence(&self, is_set: String) -> Result<String, Loss> {
        let ends_path = |p| format!("{p}[0] || {p} == true || {p} == false || {p} < 0 || {p} >= 0");
        let tests = [is_set].into_iter().chain(self.parents()?.into_iter().map(ends_path));
        Ok(Vec::from_iter(tests).join(" || "))
    }

    /// A filter's test that Gatus finds one of the alternatives at the path.
    fn occurrence(&self, path: &str) -> Result<String, Loss> {
        let mut test = self.equality(path)?;
        for parent in self.parents()? {
            for value in self.alternatives().into_iter().filter_map(number_or_boolean) {
                test += &format!(" || {parent} == {value}");
            }
        }
        Ok(test)
    }

    /// The assertion on a value in a JSON body. For Gatus, `null` is a missing value, and `1`
    /// equals `"1"`. A filter on the root, `$[?...]`, also works if the value is missing.
    fn on_json(&self) -> Result<Value, Loss> {
        let path = json_path(self.path)?;
        let with = |key: &str, value: Value| json!({"jsonPath": path, key: value});
        let filter = |test: String| format!("$[?{test}]");
        let require = |test| json!({"jsonPath": filter(test), "exists": true});
        let forbid = |test| json!({"jsonPath": filter(test), "exists": false});
        let is_set = format!("{path} && {path} != null");
        let as_json = |text: &str| {
            text.parse::<Value>().ok().filter(|value| !value.is_string() && !value.is_null())
        };
        Ok(match (self.function, self.operator) {
            ("has", _) if self.boolean()? => with("notEquals", Value::Null),
            ("has", _) => forbid(self.presence(is_set)?),
            ("len", _) if self.is_not_zero() => require(format!("{is_set} && length({path}) != 0")),
            // With !=, a value without a length would be good.
            ("len", NotEqual) => {
                require(format!("length({path}) < {0} || length({path}) > {0}", self.number()?))
            }
            ("len", operator) => {
                let sign = OPERATORS.iter().find(|row| row.1 == operator).map_or("", |row| row.0);
                require(format!("length({path}){sign}{}", self.number()?))
            }
            (_, Equal) if self.is_plain() && as_json(self.value).is_none() => {
                with("equals", self.value.into())
            }
            // A pattern would not find 5 in 5.0.
            (_, Equal) if self.alternatives().iter().any(|text| text.parse::<i64>().is_ok()) => {
                require(self.equality(&path)?)
            }
            (_, Equal) => with("matches", self.pattern("^", "$")?.into()),
            (_, NotEqual) if argument(self.value, "pat").is_some() => return Err(NO_EQUIVALENT),
            (_, NotEqual) if self.value.starts_with(['[', '{']) => {
                with("notEquals", as_json(self.value).ok_or(NO_EQUIVALENT)?)
            }
            (_, NotEqual) if self.alternatives().iter().any(|one| one.starts_with(['[', '{'])) => {
                return Err(NO_EQUIVALENT);
            }
            (_, NotEqual) => forbid(self.occurrence(&path)?),
            // Gatus drops the fraction of the response's number too, so 5.9 is not above 5.
            (_, Above | AtLeast) => match self.number()? + i64::from(self.operator == Above) {
                lowest @ 1.. => with("atLeast", lowest.into()),
                lowest => with("above", (lowest - 1).into()),
            },
            (_, Below | AtMost) => match self.number()? - i64::from(self.operator == Below) {
                highest @ 0.. => with("below", (highest + 1).into()),
                highest => with("atMost", highest.into()),
            },
        })
    }
}

/// What all conditions of an endpoint require.
#[derive(Default)]
pub(super) struct Expected {
    /// The good HTTP statuses, DNS response codes or gRPC states.
    pub(super) codes: Vec<String>,
    pub(super) body: Vec<Value>,
    /// Patterns for the reply of a socket, or for DNS records.
    pub(super) matches: Vec<String>,
    pub(super) not_matches: Vec<String>,
    pub(super) duration_max_ms: Option<u64>,
    pub(super) certificate_days: Option<u64>,
    pub(super) domain_days: Option<u64>,
    pub(super) is_inverted: bool,
}

/// What the conditions of an endpoint can see.
pub(super) struct Exchange<'e> {
    pub(super) kind: Kind,
    pub(super) url: &'e str,
    pub(super) has_body: bool,
    pub(super) record_type: &'e str,
}

impl Expected {
    /// Without a condition, Gatus accepts any code.
    pub(super) fn new(kind: Kind) -> Expected {
        let words = |all: &str| all.split(' ').map(str::to_owned).collect();
        let codes = match kind {
            Kind::Http => (100..600).map(|status: u16| status.to_string()).collect(),
            Kind::Dns => words("NOERROR FORMERR SERVFAIL NXDOMAIN NOTIMP REFUSED"),
            Kind::Grpc => words("UNKNOWN SERVING NOT_SERVING SERVICE_UNKNOWN"),
            Kind::Tcp | Kind::Udp | Kind::Icmp | Kind::WebSocket => Vec::new(),
            Kind::Tls | Kind::StartTls | Kind::Ssh => Vec::new(),
        };
        Expected { codes, ..Expected::default() }
    }

    /// Adds a condition, or each part of one such as `[STATUS] >= 200 && [STATUS] < 400`.
    pub(super) fn add(&mut self, text: &str, of: &Exchange<'_>) -> Result<Kept, Loss> {
        let parts: Result<Vec<_>, _> = text.split(" && ").map(Condition::parse).collect();
        let Some(parts) = parts.ok().filter(|parts| parts.len() > 1) else {
            return self.add_one(&Condition::parse(text)?, of);
        };
        // Gatus splits at one operator, and compares with the rest as a text, or as 0.
        let first = text.split(" && ").next().and_then(find_operator).map(|row| row.1);
        let can_hold = first == find_operator(text).map(|row| row.1)
            && matches!(first, Some(AtLeast | Above | NotEqual));
        let mut kept = if can_hold {
            Kept::Differently("the probe requires both sides of &&, and Gatus checks neither")
        } else {
            Kept::Partly("that Gatus has no &&, and fails here: the probe requires both sides")
        };
        for part in &parts {
            if let partly @ Kept::Partly(_) = self.add_one(part, of)? {
                kept = partly;
            }
        }
        Ok(kept)
    }

    fn add_one(&mut self, condition: &Condition<'_>, of: &Exchange<'_>) -> Result<Kept, Loss> {
        let Condition { function, path, operator, .. } = *condition;
        let days = || Ok::<_, Loss>(Some(condition.milliseconds()?.div_ceil(DAY_MS).max(1)));
        match (function, condition.placeholder.as_str(), operator, of.kind) {
            (_, "BODY", _, Kind::Http) => return self.add_body(condition),
            ("", "STATUS", _, Kind::Http) | ("", "DNS_RCODE", _, Kind::Dns) => {
                self.narrow(condition)?;
            }
            ("", "BODY", _, Kind::Grpc) if path == ".status" => self.narrow(condition)?,
            ("", "BODY", Equal | NotEqual, _) if path.is_empty() => {
                return self.add_reply(condition, of);
            }
            // The status of all other kinds is 0.
            ("", "STATUS", ..) if condition.select(&["0"])?.is_empty() => return Err(NEVER_HOLDS),
            ("", "STATUS", ..) => {}
            ("", "CONNECTED", ..) => self.is_inverted |= !condition.boolean()?,
            ("", "RESPONSE_TIME", Below | AtMost, _) => {
                let limit = Some(condition.milliseconds()?).filter(|limit| *limit > 0);
                let limit = limit.ok_or(NEVER_HOLDS)?;
                self.duration_max_ms = Some(self.duration_max_ms.unwrap_or(limit).min(limit));
                return Ok(Kept::Differently(
                    "maxDuration includes a new connection and the whole body",
                ));
            }
            (
                "",
                "CERTIFICATE_EXPIRATION",
                Above | AtLeast,
                Kind::Http | Kind::Tls | Kind::StartTls,
            ) => {
                self.certificate_days = self.certificate_days.max(days()?);
                if of.url.starts_with("http://") {
                    return Err("a run without a redirect to https:// is good (write https://)");
                }
                if of.url.starts_with("$(") {
                    return Ok(Kept::Differently("minDays applies only if the URL has https://"));
                }
            }
            ("", "DOMAIN_EXPIRATION", Above | AtLeast, _) => {
                self.domain_days = self.domain_days.max(days()?);
                return Ok(Kept::Differently(
                    "the domain has a probe of its own, which warns before the expiry",
                ));
            }
            _ => return Err(NO_EQUIVALENT),
        }
        Ok(Kept::Exactly)
    }

    /// Adds a condition on the body of an HTTP response.
    fn add_body(&mut self, condition: &Condition<'_>) -> Result<Kept, Loss> {
        let path = condition.path;
        self.body.push(if path.is_empty() { condition.on_text() } else { condition.on_json() }?);
        // Gatus takes a list or a number as the body for the value of each key.
        let is_object = json!({"matches": r"^\s*\{"});
        let begins_with_key = path.starts_with('.') && !path.starts_with(".[");
        if begins_with_key && condition.is_negative() && !self.body.contains(&is_object) {
            self.body.push(is_object);
        }
        Ok(condition.kept_in_body())
    }

    fn narrow(&mut self, condition: &Condition<'_>) -> Result<(), Loss> {
        let left = condition.select(&self.codes)?;
        if left.is_empty() {
            return Err(NEVER_HOLDS);
        }
        self.codes = left;
        Ok(())
    }

    /// Adds a condition on the `[BODY]` of a protocol other than HTTP.
    fn add_reply(&mut self, condition: &Condition<'_>, of: &Exchange<'_>) -> Result<Kept, Loss> {
        let is_first = condition.operator == Equal && self.matches.is_empty();
        let (start, end, kept) = match (of.kind, of.record_type) {
            (Kind::Dns, "A" | "AAAA" | "CNAME" | "NS" | "PTR" | "MX") => {
                let start = if of.record_type == "MX" { "^[0-9]+ " } else { "^" };
                let kept = if condition.operator == Equal {
                    Kept::Partly("that the last DNS record must match: any record will do")
                } else {
                    Kept::Differently("the probe searches all DNS records, and Gatus only the last")
                };
                (start, "$", kept)
            }
            (Kind::Tcp | Kind::Tls, _) if is_first && of.has_body => {
                let difference = "the probe reads until the reply matches, and Gatus reads once";
                (r"^\s*", r"\s*$", Kept::Differently(difference))
            }
            (Kind::Udp | Kind::WebSocket, _) if is_first => {
                let missing = "that the first reply must match: a later one will do";
                (r"^\s*", r"\s*$", Kept::Partly(missing))
            }
            _ => return Err(NO_EQUIVALENT),
        };
        let all =
            if condition.operator == Equal { &mut self.matches } else { &mut self.not_matches };
        all.push(condition.pattern(start, end)?);
        Ok(kept)
    }
}
