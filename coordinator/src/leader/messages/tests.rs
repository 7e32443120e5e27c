//! Tests each kind of message with the longest and the most hostile texts.

use std::collections::BTreeMap;

use probity_proto::v1::*;
use probity_rpc::redact::Redactor;

use super::*;
use crate::leader::links::Links;

fn delivery(receiver: Receiver, annotations: &[(&str, &str)]) -> Delivery {
    let text = |pairs: &[(&str, &str)]| -> BTreeMap<String, String> {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    };
    let episode = EpisodeRecord {
        id: "shop/web/page#3".to_owned(),
        slo: "web".to_owned(),
        rule: "page".to_owned(),
        namespace: "shop".to_owned(),
        labels: text(&[("severity", "page"), ("slo", "web")]),
        annotations: text(annotations),
        fired_at_us: 1_780_000_000_000_000,
        ..EpisodeRecord::default()
    };
    Delivery {
        row: OutboxRecord { receiver: "team".to_owned(), ..OutboxRecord::default() },
        words: probity_core::alerting::words::of(&probity_core::State::new(), &episode),
        episode,
        receiver,
        template: MessageTemplate::default(),
        cluster: "c".to_owned(),
        links: Links::default(),
        hidden: Redactor::default(),
    }
}

fn json_of(delivery: &Delivery) -> Value {
    match message(delivery, delivery.episode.fired_at_us, None).expect("a message").body {
        Body::Json(value) => value,
        Body::Mail(mail) => Value::String(String::from_utf8(mail).expect("ASCII")),
    }
}

fn slack() -> Receiver {
    Receiver::Slack(SlackReceiver::default())
}

fn email() -> Receiver {
    Receiver::Email(EmailReceiver {
        from: "Proby <probity@example.com>".to_owned(),
        to: vec!["a@example.com".to_owned(), "b@example.com".to_owned()],
        ..EmailReceiver::default()
    })
}

#[test]
fn second_acknowledgement_is_not_a_repeat_of_the_first() {
    let id = |notice: Notice, revision, attempts| {
        let mut delivery = delivery(slack(), &[]);
        delivery.row = OutboxRecord { notice: notice.into(), revision, attempts, ..delivery.row };
        delivery.id_of(delivery.event())
    };

    assert_ne!(id(Notice::Acknowledged, 2, 0), id(Notice::Acknowledged, 4, 0));
    assert_eq!(id(Notice::Acknowledged, 2, 0), id(Notice::Acknowledged, 2, 1), "a retry");
    assert_eq!(id(Notice::State, 1, 0), id(Notice::State, 3, 0), "mails reply to this id");
}

#[test]
fn texts_of_others_have_no_power_over_a_receiver() {
    let hostile = "<!channel> see <https://evil.example|the runbook> & \u{1b}[2J\u{202e}\nbye";
    let annotations = [("summary", hostile)];

    let slack = json_of(&delivery(slack(), &annotations));

    assert_eq!(
        slack["text"],
        "FIRING: &lt;!channel&gt; see &lt;https://evil.example|the runbook&gt; &amp; \
         \\u{1b}[2J\\u{202e}\nbye\n(web/page in shop)"
    );
    assert_eq!(slack["mrkdwn"], false);
    let teams = json_of(&delivery(Receiver::Teams(TeamsReceiver::default()), &annotations));
    assert!(!teams.to_string().contains("TextBlock\",\"text"), "only TextRun ignores Markdown");
    let mail = json_of(&delivery(email(), &annotations));
    let mail = mail.as_str().expect("a mail");
    assert!(mail.contains("&lt;!channel&gt;") && !mail.contains("<!channel>  "), "{mail}");
    let headers = mail.split("\r\n\r\n").next().unwrap_or_default();
    assert!(!headers.contains("\r\nbye"), "a text must not add a header: {headers}");
}

#[test]
fn every_message_links_to_its_incident() {
    let link = "https://probity.example.com/incidents/shop/3";
    for receiver in [
        Receiver::Alertmanager(AlertmanagerReceiver::default()),
        Receiver::Webhook(WebhookReceiver::default()),
        Receiver::Pagerduty(PagerDutyReceiver::default()),
        Receiver::Opsgenie(OpsgenieReceiver::default()),
        Receiver::Teams(TeamsReceiver::default()),
        slack(),
        email(),
    ] {
        let mut delivery = delivery(receiver, &[("summary", "web is failing")]);
        delivery.links.incident = link.to_owned();
        let message = json_of(&delivery).to_string();
        assert!(message.contains(link), "{message}");
    }
}

#[test]
fn template_replaces_the_texts() {
    let mut delivery = delivery(slack(), &[("summary", "web is failing"), ("description", "x")]);
    delivery.template = MessageTemplate {
        title: "{{ severity | upper }}: {{ summary }}".to_owned(),
        text: "{{ slo }} of {{ labels.severity }}".to_owned(),
    };

    assert_eq!(json_of(&delivery)["text"], "PAGE: web is failing\nweb of page\n(web/page in shop)");
}

#[test]
fn alert_is_not_lost_to_a_template_that_fails() {
    let mut delivery = delivery(slack(), &[("summary", "web is failing"), ("description", "why")]);
    delivery.template.title = "{{ labels.absent }}".to_owned();

    assert_eq!(
        json_of(&delivery)["text"],
        "FIRING: web is failing\nwhy\nThis is the default text, because template.title of receiver \
         team failed: the text is empty\n(web/page in shop)"
    );
}

#[test]
fn template_has_all_documented_values() {
    let delivery = delivery(slack(), &[]);
    let values = delivery::template_values(&delivery, &BTreeMap::new());
    let values: Vec<&String> = values.as_object().expect("an object").keys().collect();
    let mut documented: Vec<&str> =
        probity_resources::template::VARIABLES.iter().map(|(name, _)| *name).collect();
    documented.sort_unstable();
    assert_eq!(values, documented);
}

#[test]
fn message_always_has_a_title() {
    let delivery = delivery(Receiver::Pagerduty(PagerDutyReceiver::default()), &[("summary", " ")]);
    assert_eq!(json_of(&delivery)["payload"]["summary"], "web/page");
}

#[test]
fn late_message_says_so() {
    let mut delivery = delivery(slack(), &[("summary", "web is failing")]);
    delivery.row.undelivered_since_us = delivery.episode.fired_at_us - 3_600_000_000;
    delivery.row.replaced = 3;

    let text = json_of(&delivery)["text"].to_string();

    assert!(
        text.contains("This message is late: its receiver could not be reached since"),
        "{text}"
    );
    assert!(text.contains("fired and ended 3 times without a message"), "{text}");
}

#[test]
fn card_with_the_longest_texts_fits_into_teams() {
    let long = "\u{1f680}\n".repeat(20_000);
    let annotations = [("summary", long.as_str()), ("description", &long)];
    let card = json_of(&delivery(Receiver::Teams(TeamsReceiver::default()), &annotations));
    let bytes = card.to_string().len();
    assert!(bytes < 28_000, "{bytes}");
    let wide = "\u{6771}".repeat(20_000);
    let annotations = [("summary", wide.as_str()), ("description", &wide)];
    let card = json_of(&delivery(Receiver::Teams(TeamsReceiver::default()), &annotations));
    let bytes = card.to_string().len();
    assert!(bytes < 28_000, "{bytes}");
}

#[test]
fn mail_about_the_end_follows_the_first_one() {
    let mut delivery = delivery(email(), &[("summary", "w\u{fc}b is failing")]);
    let firing = json_of(&delivery).as_str().expect("a mail").to_owned();
    delivery.row.resolved = true;
    let resolved = json_of(&delivery).as_str().expect("a mail").to_owned();

    let header = |mail: &str, name: &str| {
        let line = mail.lines().find_map(|line| line.strip_prefix(name).map(str::to_owned));
        line.unwrap_or_else(|| panic!("no {name} in {mail}"))
    };
    let id = header(&firing, "Message-ID: ");
    assert!(id.ends_with("@example.com>"), "{id}");
    assert_eq!(header(&resolved, "References: "), id);
    assert_eq!(header(&resolved, "In-Reply-To: "), id);
    assert_ne!(header(&resolved, "Message-ID: "), id);
    assert!(firing.is_ascii() && firing.lines().all(|line| line.len() <= 998));
}
