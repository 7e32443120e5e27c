//! Each chat is recognised by its URL, gets a valid receiver, and messages within its limits.

use probity_resources::chat::{Chat, FORM, FORMATS, Format, Meaning};
use probity_resources::template::{render, render_body};
use serde_json::{Value, json};

use crate::short_forms::parse_text;

const TRACE: &str = "https://my-traces.test/4bf9";

/// The fields of a message. Plain text is the field `message`.
fn message(format: &str, tone: &str, text: &str) -> Value {
    let request = Format::named(format).unwrap().request().unwrap();
    let response: String = text.chars().take(256).collect();
    let values = json!({
        "heading": format!("shop {text}"), "text": text, "response": response, "tone": tone,
        "url": "https://probity.test/incidents/default/1", "trace_url": TRACE,
    });
    let body = render_body(request.body, request.content_type, &values).expect(format);
    let fields = |form: &str| url::form_urlencoded::parse(form.as_bytes()).collect::<Value>();
    match request.content_type {
        FORM => fields(&body),
        "text/plain" => {
            let mut all = fields(&render_body(request.query, FORM, &values).unwrap());
            all["message"] = body.into();
            all
        }
        _ => serde_json::from_str(&body).unwrap(),
    }
}

#[test]
fn service_is_recognised_by_its_url_and_gets_a_valid_file() {
    let has_example = |format: &&Format| !["mattermost", "matrix"].contains(&format.name);
    let examples = FORMATS.iter().filter(has_example).map(|format| (format.example, format.name));
    for (url, name) in examples.chain([
        ("HTTPS://Hooks.Slack.com/services/T/B/x", "slack"),
        ("https://prod-1.westus.logic.azure.com:443/workflows/x", "teams"),
        ("https://chat.test/hooks/abcdefghijklmnopqrstuvwxyz", "mattermost"),
        ("https://m.test/_matrix/client/v3/rooms/!a/send/m.room.message?access_token=x", "matrix"),
        ("https://ci.test/hooks/deploy", "webhook"),
        ("https://notdiscord.com/hooks.slack.com", "webhook"),
        ("https://hooks.slack.com.example.com/x", "webhook"),
    ]) {
        let chat = Chat::parse(url, None).expect(url);

        let parsed = parse_text(&chat.yaml("a", "b"));

        assert_eq!(chat.format().name, name);
        assert!(parsed.problems.is_empty() && parsed.warnings.is_empty(), "{parsed:?}");
        assert!(!chat.secret().contains("/api/webhooks"));
    }
}

#[test]
fn refusal_names_the_way_and_not_the_secret() {
    for (url, format, way) in [
        ("s3cret", None, "https://host/path"),
        ("s3cret@example.com", None, "receiver.spec.email"),
        ("https://ntfy.sh", None, "/TOPIC"),
        ("https://hooks.slack.com/...", None, "/services/"),
        ("https://api.telegram.org/bot1:s3cret/sendMessage", None, "chat_id=ID"),
        ("telegram://s3cret@telegram", None, "api.telegram.org"),
        ("https://events.pagerduty.com/v2/enqueue", None, "/integration/KEY/"),
        ("https://push.test/s3cret", Some("gotify"), "/message?token="),
        ("https://push.test/s3cret", Some("pigeon"), "gotify, matrix"),
    ] {
        let error = Chat::parse(url, format).err().expect(url).to_string();
        assert!(error.contains(way) && !error.contains("s3cret"), "{error}");
    }
}

#[test]
fn page_rings_and_a_ticket_or_a_resolve_does_not() {
    for (format, field, loud, quiet) in [
        ("telegram", "disable_notification", json!(false), json!(true)),
        ("discord", "flags", json!(0), json!(4096)),
        ("ntfy", "priority", json!("5"), json!("2")),
        ("pushover", "priority", json!("1"), json!("-1")),
        ("gotify", "priority", json!(8), json!(2)),
        ("matrix", "msgtype", json!("m.text"), json!("m.notice")),
    ] {
        for (tone, expected) in [("page", &loud), ("ticket", &quiet), ("resolved", &quiet)] {
            assert_eq!(&message(format, tone, "")[field], expected, "{format} {tone}");
        }
    }
    let mentions = |tone| message("mattermost", tone, "@channel").to_string().contains("@channel");
    assert_eq!(["page", "ticket", "resolved"].map(mentions), [true, false, false]);
}

#[test]
fn long_text_stays_within_the_limits() {
    for text in ["*", "語", "@", "http://a/(((((((((((((( "].map(|part| part.repeat(5_000)) {
        for (format, pointer, max) in [
            ("discord", "/content", 2_000),
            ("discord", "/embeds/0/description", 4_096),
            ("telegram", "/text", 4_096),
            ("pushover", "/title", 250),
            ("pushover", "/message", 1_024),
            ("mattermost", "/text", 16_383),
        ] {
            let sent = message(format, "page", &text);
            let length = sent.pointer(pointer).unwrap().as_str().unwrap().chars().count();
            assert!(length <= max, "{format} {pointer}: {length}");
        }
        assert!(message("ntfy", "page", &text)["message"].as_str().unwrap().len() <= 4_096);
    }
}

#[test]
fn each_format_links_to_the_incident_and_the_trace() {
    for format in FORMATS.iter().filter(|format| format.request().is_some()) {
        let sent = message(format.name, "page", "a \"text\"").to_string();
        assert!(sent.contains(&format!("\\nTrace: {TRACE}")), "{sent}");
        assert!(sent.contains("/incidents/default/1"), "{sent}");
    }
}

#[test]
fn link_stays_whole_in_markdown_and_cannot_hide_its_address() {
    for (text, expected) in [
        ("web (http://my-shop.test/a_b).", r"web \(<http://my-shop.test/a_b>\)."),
        ("[a](https://b.test)", r"\[a\]\(<https://b.test>\)"),
        ("http://a.test/@all[b](c)", "<http://a.test/%40all[b]%28c%29>"),
    ] {
        assert_eq!(render("{{ text | markdown }}", &json!({"text": text})).unwrap(), expected);
    }
}

#[test]
fn pasted_url_loses_what_would_spoil_its_messages() {
    for (pasted, expected) in [
        ("ntfy.sh/topic?priority=low&x-priority=1&click=a&auth=b", "ntfy.sh/topic?auth=b"),
        ("gotify.test/message?token=a&priority=0&title=b", "gotify.test/message?token=a"),
        (
            "pushover.net/messages.json?token=a&user=b&priority=-2&message=c",
            "pushover.net/messages.json?token=a&user=b",
        ),
        ("ntfy.sh/topic/", "ntfy.sh/topic"),
        ("t.me/bot1:x/sendMessage?text=hi&chat_id=@a", "t.me/bot1:x/sendMessage?chat_id=@a"),
        ("discord.com/api/v10/webhooks/1/x?wait=false", "discord.com/api/v10/webhooks/1/x"),
        ("ci.test/hook/?text=hi", "ci.test/hook/?text=hi"),
    ] {
        let chat = Chat::parse(pasted, None).expect(pasted);

        assert_eq!(chat.secret(), format!("https://{expected}\n"));
        assert!(chat.is_in(&format!("https://{pasted}")), "{pasted}");
    }
}

#[test]
fn success_confirms_a_message_unless_it_is_html_or_an_error_of_its_service() {
    use Meaning::*;
    for (format, body, expected) in [
        ("slack", "ok", Confirmed),
        ("slack", r#"{"success":true}"#, Confirmed),
        ("slack", "\u{feff}\n<!DOCTYPE html><title>Log in</title>", Html),
        ("slack", "<form action=/login>", Html),
        ("slack", r#"<?xml version="1.0"?><HTML>Log in</HTML>"#, Html),
        ("slack", r#"<?xml version="1.0"?><ok/>"#, Confirmed),
        ("slack-workflow", r#"{"ok":false}"#, Refused),
        ("teams", "", Confirmed),
        ("teams", "Webhook message delivery failed with error: 413", Refused),
        ("discord", r#"{"id":"1","content":"the body was <html>"}"#, Confirmed),
        ("discord", "", Confirmed),
        ("google-chat", r#"{"name":"spaces/a/messages/b"}"#, Confirmed),
        ("telegram", r#"{"ok": true}"#, Confirmed),
        ("ntfy", r#"{"id":"a","message":"error"}"#, Confirmed),
        ("pushover", r#"{"status":1}"#, Confirmed),
        ("pushover", r#"{"status":1,"info":"no active devices to send to"}"#, Refused),
        ("gotify", r#"{"id":1}"#, Confirmed),
        ("mattermost", "ok", Confirmed),
        ("matrix", r#"{"event_id":"$a"}"#, Confirmed),
    ] {
        let answers = Format::named(format).unwrap().answers.as_ref().unwrap();

        assert_eq!(answers.read(body), expected, "{format} {body}");
        assert_eq!(answers.read("<html>Log in</html>"), Html, "{format}");
        assert!(answers.is_final(400), "{format}");
        assert!(!answers.is_final(503), "{format}");
    }
}

#[test]
fn retired_hosts_of_teams_get_a_warning() {
    for (host, warns) in [
        ("a.webhook.office.com", true),
        ("prod-1.westus.logic.azure.com", true),
        ("a.api.powerplatform.com", false),
    ] {
        let chat = Chat::parse(&format!("https://{host}/workflows/x"), None).expect(host);

        assert_eq!(chat.warning().is_some(), warns, "{host}");
    }
}
