//! Finds the keys in the path of a URL, such as the token of a chat's webhook.
//!
//! Most random segments of a path are public: the id of an object, or the hash of a commit. So a
//! random segment counts only if its host, the segments before it, or its prefix declare a key.

use std::ops::Range;

use super::values::has_key;

/// The segment after one of these is a key, if it looks random. `webhooks` and `tokens` are not
/// among them, because the id of an object follows the name of a collection.
const WORDS_BEFORE_KEY: &str = "IncomingWebhook api-key api_key apikey heartbeat hook hooks key \
    ping push secret token webhook";
/// The domains of services that take a key, each with the number of segments before that key.
const SERVICES: [(&str, usize); 9] = [
    ("alchemy.com", 1),
    ("cronitor.link", 1),
    ("hc-ping.com", 0),
    ("hchk.io", 0),
    ("heartbeat.uptimerobot.com", 0),
    ("hooks.zapier.com", 3),
    ("infura.io", 1),
    ("make.com", 0),
    ("nosnch.in", 0),
];
/// The services among them whose keys are too short to look random.
const SHORT_KEY_DOMAINS: [&str; 2] = ["hooks.zapier.com", "nosnch.in"];
/// The prefixes that issuers give to their tokens.
const KEY_PREFIXES: [&str; 7] =
    ["ghp_", "github_pat_", "glpat-", "sk_live_", "sk_test_", "xoxb-", "xoxp-"];
/// The tokens of the chat services have at least this length.
const TOKEN_BYTES_MIN: usize = 20;
/// The numeric id of a bot or of a webhook has at least this length.
const ID_DIGITS_MIN: usize = 5;

/// The positions of the keys in the path of one URL, in order. The URL may lack its scheme.
pub(super) fn find(url: &str) -> Vec<Range<usize>> {
    let url = url.split(['?', '#']).next().unwrap_or_default();
    // The id of an episode has the URL of its target with escaped slashes.
    let is_escaped = !url.contains("://") && url.contains(":%2F%2F");
    let (scheme_end, slash) = if is_escaped { (":%2F%2F", "%2F") } else { ("://", "/") };
    let host_at = url.find(scheme_end).map_or(0, |at| at + scheme_end.len());
    let Some((authority, path)) = url[host_at..].split_once(slash) else { return Vec::new() };
    // A name such as `shop/ping/ID` is not a URL, but `$(params.base)/ping/KEY` is one.
    let is_host = host_at > 0 || authority.contains('.');
    if !is_host && authority.ends_with(char::is_alphanumeric) {
        return Vec::new();
    }
    let host = authority.rsplit('@').next().unwrap_or_default();
    let host = host.split(':').next().unwrap_or_default();
    let mut found = Vec::new();
    let mut before = Vec::new();
    let mut start = url.len() - path.len();
    for whole in path.split(slash) {
        let segment = whole.split(['/', ';', ',', '\'', ')', ']']).next().unwrap_or_default();
        let end = start + segment.len();
        if let Some(token) = bot_token(segment) {
            found.push(end - token.len()..end);
        } else if is_token_text(segment) && is_key_segment(host, &before, segment) {
            found.push(start..end);
        }
        before.push(segment);
        start += whole.len() + slash.len();
    }
    found
}

/// The secret part of Telegram's `bot123456:TOKEN`. The number is the public id of the bot.
fn bot_token(segment: &str) -> Option<&str> {
    let rest = segment.strip_prefix("bot")?;
    let (id, token) = rest.split_once(':').or_else(|| rest.split_once("%3A"))?;
    (is_number(id) && token.len() >= TOKEN_BYTES_MIN && is_token_text(token)).then_some(token)
}

fn is_key_segment(host: &str, before: &[&str], segment: &str) -> bool {
    let is_long = segment.len() >= TOKEN_BYTES_MIN;
    if is_long && is_chat_webhook(before) && !is_number(segment) {
        return true;
    }
    if is_long && KEY_PREFIXES.iter().any(|prefix| segment.starts_with(prefix)) {
        return true;
    }
    let is_of_service = SERVICES.iter().any(|(domain, count)| {
        let is_own = host.strip_suffix(domain).is_some_and(|s| s.is_empty() || s.ends_with('.'));
        is_own && before.len() == *count
    });
    if is_of_service && SHORT_KEY_DOMAINS.contains(&host) {
        return true;
    }
    let is_announced =
        before.last().is_some_and(|last| WORDS_BEFORE_KEY.split(' ').any(|word| word == *last));
    (is_of_service || is_announced) && is_random(segment)
}

/// Whether the token of a webhook of Slack or Discord follows these segments.
fn is_chat_webhook(before: &[&str]) -> bool {
    let is_team = |id: &str| {
        id.starts_with(['T', 'E'])
            && id.bytes().all(|byte| byte.is_ascii_uppercase() || byte.is_ascii_digit())
    };
    match before {
        [.., "services" | "triggers", team, _] | [.., "workflows", team, _, _] => is_team(team),
        [.., "api", "webhooks", id] | [.., "api", _, "webhooks", id] => is_number(id),
        _ => false,
    }
}

/// Whether a segment looks random. A slug with numbers and an address such as `0x1f...` do not.
fn is_random(segment: &str) -> bool {
    let is_uuid = segment.split('-').map(str::len).eq([8, 4, 4, 4, 12])
        && segment.bytes().all(|byte| byte == b'-' || byte.is_ascii_hexdigit());
    let has_capitals = segment.contains(|c: char| c.is_ascii_uppercase());
    let is_slug = !has_capitals && segment.split('-').all(|word| !has_key(word));
    is_uuid || has_key(segment) && !is_slug && !segment.starts_with("0x")
}

fn is_token_text(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'_')
}

fn is_number(text: &str) -> bool {
    text.len() >= ID_DIGITS_MIN && text.bytes().all(|byte| byte.is_ascii_digit())
}
