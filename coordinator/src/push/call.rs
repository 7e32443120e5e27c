//! Reads what a call to a push URL says besides its path.
//!
//! A script that was written for another tool reports a failure in a field, such as `status=down`.
//! That must never count as a success, and neither must a chat that fetches a pasted URL.

use http::{HeaderMap, header};
use probity_proto::v1::JobSignal;
use ring::digest::{SHA256, digest};
use serde_json::{Map, Value};
use url::form_urlencoded;

const RESULT_FIELDS: [&str; 4] = ["status", "state", "success", "result"];
const EXIT_FIELDS: [&str; 5] = ["s", "status_code", "exit_code", "exit_status", "exitcode"];
const TEXT_FIELDS: [&str; 4] = ["msg", "message", "m", "error"];
const GOOD: &str = "up ok true yes good success successful succeeded complete completed done \
                    finished pass passed healthy alive 0 200";
const STARTED: &str = "run start started in_progress";
const FAILED: &str = "down fail failed failure error false no bad critical timeout";
/// Parts of the `User-Agent` of programs that fetch links. "bot" alone would match `certbot`.
const LINK_FETCHERS: &str = "uripreview urlpreview linkpreview microsoftpreview bingpreview \
    slackbot slack-imgproxy discordbot telegrambot twitterbot \
    whatsapp facebookexternalhit linkedinbot mattermost-bot rocket.chat matrix-org/synapse \
    element-hq/synapse mastodon google-pagerenderer googlebot bingbot applebot iframely embedly";

/// Whether a request comes from a link preview, a crawler, or a browser that loads ahead.
pub(crate) fn is_preview(headers: &HeaderMap) -> bool {
    let agent = headers.get(header::USER_AGENT).map_or(&[][..], |agent| agent.as_bytes());
    let agent = String::from_utf8_lossy(agent).to_ascii_lowercase();
    headers.contains_key("sec-purpose") || LINK_FETCHERS.split(' ').any(|name| agent.contains(name))
}

/// What the query and the body of a call say.
#[derive(Debug, Default)]
pub(crate) struct Call {
    pub(crate) signal: JobSignal,
    /// The failure and the messages of the query.
    pub(crate) text: String,
    /// A hash of the field `rid`, or 0.
    pub(crate) run: u64,
}

impl Call {
    /// `of_path` is the signal that follows the token. Such a signal makes the body a mere log.
    pub(crate) fn read(of_path: Option<JobSignal>, query: &str, body: &[u8]) -> Call {
        let mut call = Call::default();
        let mut signals = Vec::from_iter(of_path);
        for (name, value) in form_urlencoded::parse(query.as_bytes()) {
            let name = name.to_ascii_lowercase();
            // For Uptime Kuma, each status but `up` is a failure.
            let signal = signal_of(&name, &value).unwrap_or(JobSignal::Failure);
            signals.push(signal);
            if signal == JobSignal::Failure {
                call.text += &format!(" {name}={value}");
            } else if TEXT_FIELDS.contains(&name.as_str()) {
                call.text += &format!(" {value}");
            } else if name == "rid" && !value.is_empty() {
                let hash = digest(&SHA256, value.as_bytes());
                call.run = hash.as_ref().first_chunk().copied().map_or(0, u64::from_be_bytes);
            }
        }
        if of_path.is_none() {
            let fields = fields_of(body);
            let said = fields.iter().filter_map(|(n, v)| signal_of(&n.to_ascii_lowercase(), v));
            signals.extend(said.filter(|signal| *signal == JobSignal::Failure));
        }
        let mut strongest = [JobSignal::Failure, JobSignal::Start].into_iter();
        call.signal = strongest.find(|signal| signals.contains(signal)).unwrap_or_default();
        call
    }
}

/// Returns `None` if the field is about the result, but its value is unknown.
fn signal_of(name: &str, value: &str) -> Option<JobSignal> {
    let value = value.trim();
    let is_in = |words: &str| words.split(' ').any(|word| word.eq_ignore_ascii_case(value));
    let has_failed = match name {
        "success" if is_in("0 1") => value == "0",
        _ if name.starts_with("exit") && EXIT_FIELDS.contains(&name) => {
            value.parse::<i64>().is_ok() && !is_in(GOOD)
        }
        _ if EXIT_FIELDS.contains(&name) => value.parse::<i16>().is_ok() && !is_in(GOOD),
        _ if !RESULT_FIELDS.contains(&name) || value.is_empty() || is_in(GOOD) => false,
        _ if is_in(STARTED) => return Some(JobSignal::Start),
        _ if is_in(FAILED) => true,
        _ => return None,
    };
    Some(if has_failed { JobSignal::Failure } else { JobSignal::Success })
}

/// The fields of a JSON object, of a multipart form, or of a form in one line.
fn fields_of(body: &[u8]) -> Vec<(String, String)> {
    if let Ok(object) = serde_json::from_slice::<Map<String, Value>>(body) {
        let text = |value: Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        return object.into_iter().map(|(name, value)| (name, text(value))).collect();
    }
    let text = String::from_utf8_lossy(body);
    let is_cut_object = text.starts_with('{') && !text.contains("}\n{");
    if is_cut_object || text.starts_with("--") && text.contains("form-data;") {
        return quoted_fields(&text);
    }
    if body.trim_ascii().contains(&b'\n') {
        return Vec::new();
    }
    form_urlencoded::parse(body).into_owned().collect()
}

/// The first word after each quoted name of a result.
fn quoted_fields(text: &str) -> Vec<(String, String)> {
    let field = |name: &str| {
        let (_, rest) = text.split_once(&format!("\"{name}\""))?;
        let rest = rest.trim_start_matches(|c: char| c.is_whitespace() || c == ':' || c == '"');
        let word = rest.split(|c: char| !c.is_alphanumeric() && c != '-').next()?;
        Some((name.to_owned(), word.to_owned()))
    };
    RESULT_FIELDS.into_iter().chain(EXIT_FIELDS).filter_map(field).collect()
}

#[cfg(test)]
mod tests {
    use JobSignal::*;

    use super::*;

    #[test]
    fn failure_in_the_way_of_another_tool_is_never_good() {
        for (of_path, query, body, wanted) in [
            (None, "status=up&msg=OK&ping=", "", Success),
            (None, "status=down&msg=no%20space", "", Failure),
            (None, "Status=broken", "", Failure),
            (None, "success=true&error=", "", Success),
            (None, "success=false", "", Failure),
            (None, "success=0", "", Failure),
            (None, "state=run", "", Start),
            (None, "state=complete&status_code=3", "", Failure),
            (None, "s=0&host=down", "", Success),
            (None, "s=server1", "", Success),
            (None, "", "s=1&m=no space", Failure),
            (None, "", r#"{"status": "error"}"#, Failure),
            (None, "", r#"{"success": false}"#, Failure),
            (None, "", r#"{"status": "7 files copied"}"#, Success),
            (None, "", r#"{"status": "failed", "log": "cut"#, Failure),
            (None, "", r#"{"log": "\"status\": \"failed\" and cut"#, Success),
            (None, "", "--b\r\nform-data; name=\"status\"\r\n\r\ndown\r\n--b--", Failure),
            (Some(Success), "", "status=down", Success),
            (Some(Success), "status=down", "", Failure),
            (Some(Failure), "status=up", "", Failure),
        ] {
            let call = Call::read(of_path, query, body.as_bytes());
            assert_eq!(call.signal, wanted, "{of_path:?} {query} {body}");
        }
    }

    #[test]
    fn query_gives_the_message_and_the_name_of_the_run() {
        let call = Call::read(None, "status=down&msg=no+space&rid=7", b"");
        assert_eq!(call.text, " status=down no space");
        assert_eq!(call.run, Call::read(Some(Start), "rid=7", b"").run);
        assert_ne!(call.run, Call::read(Some(Start), "rid=8", b"").run);
    }

    #[test]
    fn chats_are_distinguished_from_the_clients_of_jobs() {
        for (agent, wanted) in [
            ("Slackbot-LinkExpanding 1.0", true),
            ("Mozilla/5.0 (Windows NT 6.1; WOW64) SkypeUriPreview Preview/0.5", true),
            ("Mozilla/5.0 (Windows NT 10.0) WindowsPowerShell/5.1", false),
            ("Mozilla/5.0 (Windows NT 10.0) PowerShell/7.6.0-preview.4", false),
            ("certbot/2.1", false),
            ("", false),
        ] {
            let headers = HeaderMap::from_iter([(header::USER_AGENT, agent.parse().expect(agent))]);
            assert_eq!(is_preview(&headers), wanted, "{agent}");
        }
    }
}
