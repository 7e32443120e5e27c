//! Tests each kind of message with the longest and the most hostile texts.

use std::collections::BTreeMap;

use probity_proto::v1::*;
use serde_json::Value;

use super::*;
use crate::notify::failure::Failure;
use crate::notify::links::Links;

fn delivery(receiver: Receiver, annotations: &[(&str, &str)]) -> Delivery {
    let text = |pairs: &[(&str, &str)]| -> BTreeMap<String, String> {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    };
    let episode = EpisodeRecord {
        id: "shop/web/page#3".to_owned(),
        slo: "web".to_owned(),
        rule: "page".to_owned(),
        namespace: "shop".to_owned(),
        severity_text: "page".to_owned(),
        labels: text(&[("severity", "page"), ("slo", "web")]),
        annotations: text(annotations),
        fired_at_us: 1_780_000_000_000_000,
        ..EpisodeRecord::default()
    };
    Delivery {
        row: OutboxRecord {
            episode: episode.id.clone(),
            namespace: episode.namespace.clone(),
            receiver: "team".to_owned(),
            ..OutboxRecord::default()
        },
        words: probity_core::alerting::words::of(&probity_core::State::new(), &episode),
        episode,
        receiver,
        template: MessageTemplate::default(),
        time_zone: String::new(),
        cluster: "c".to_owned(),
        links: Links::default(),
        slo: None,
        has_successor: false,
        has_reminders: false,
    }
}

fn part(name: &str, lead: Delivery) -> Part {
    Part { name: name.to_owned(), lead, others: Vec::new() }
}

fn json_of(delivery: &Delivery) -> Value {
    json_of_all(&Notification { first: part("web", delivery.clone()), more: Vec::new() })
}

fn json_of_all(notification: &Notification) -> Value {
    match message(notification, notification.lead().episode.fired_at_us).expect("a message").body {
        Body::Json(value) => value,
        Body::Text(text) => Value::String(text),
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
    assert_ne!(id(Notice::Reminder, 2, 0), id(Notice::Reminder, 3, 0));
    assert_ne!(id(Notice::Reminder, 2, 0), id(Notice::State, 1, 0));
    assert_eq!(id(Notice::State, 1, 0), id(Notice::State, 3, 0), "mails reply to this id");
}

#[test]
fn counters_that_repeat_after_a_return_to_old_data_give_new_ids() {
    for (notice, resolved) in
        [(Notice::State, false), (Notice::Reminder, false), (Notice::State, true)]
    {
        let [lost, new] = [1, 2].map(|later_us| {
            let mut delivery = delivery(Receiver::Webhook(Default::default()), &[]);
            delivery.row = OutboxRecord { notice: notice.into(), resolved, ..delivery.row };
            if (notice, resolved) == (Notice::State, false) {
                delivery.episode.fired_at_us += later_us;
            } else {
                delivery.row.noticed_at_us = delivery.episode.fired_at_us + later_us;
            }
            (delivery.id_of(delivery.event()), json_of(&delivery)["id"].clone())
        });
        assert!(lost.0 != new.0 && lost.1 != new.1, "{lost:?}, {new:?}");
    }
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
    let values = texts::template_values(&delivery, &texts::Texts::of(&delivery, 0));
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

#[test]
fn keys_of_two_clusters_differ_and_an_older_episode_keeps_its_key() {
    let Delivery { row, episode, .. } = delivery(slack(), &[]);
    let old = EpisodeRecord { number: 3, ..episode };
    let new = EpisodeRecord { cluster_id: "c1".to_owned(), ..old.clone() };
    let (route, group_cluster_id) = ("pages".to_owned(), "c0".to_owned());
    let grouped = OutboxRecord { route, group: 2, group_cluster_id, ..row.clone() };
    for ((row, episode), bytes_max, expected) in [
        ((&row, &old), 255, "shop/web/page#3"),
        ((&row, &old), 14, "shop/page#3"),
        ((&row, &new), 255, "c1/shop/web/page#3"),
        ((&row, &new), 15, "c1/shop/page#3"),
        ((&grouped, &old), 255, "c0/shop/pages#2"),
        ((&grouped, &new), 255, "c0/shop/pages#2"),
        ((&grouped, &new), 14, "c0/shop#2"),
    ] {
        assert_eq!(key(row, episode, bytes_max), expected);
    }
}

#[test]
fn digest_names_every_part_that_it_takes() {
    let names: Vec<String> = (0..1_000).map(|n| format!("probe-{n}-x")).collect();
    let names = &names[..fitting_parts(names.iter().map(String::as_str))];
    assert!((100..1_000).contains(&names.len()), "{}", names.len());
    for receiver in [slack(), Receiver::Teams(TeamsReceiver::default())] {
        let mut parts = names.iter().map(|name| {
            let summary = format!("{name} is down {}", "and why ".repeat(100));
            part(name, delivery(receiver.clone(), &[("summary", &summary)]))
        });
        let digest = Notification { first: parts.next().expect("one"), more: parts.collect() };

        let mut message = json_of_all(&digest);

        message["text"].take();
        let message = message.to_string();
        assert!(message.contains(&format!("FIRING: {} alerts: probe-0-x", names.len())));
        assert_eq!(names.iter().find(|name| !message.contains(*name)), None);
    }
}

#[test]
fn message_of_an_incident_names_every_part_that_it_takes() {
    let names: Vec<String> = (0..1_000).map(|n| format!("probe-{n}-x")).collect();
    let names = &names[..fitting_parts(names.iter().map(String::as_str))];
    let mut parts = names.iter().map(|name| {
        let mut lead = delivery(slack(), &[("summary", &format!("{name} is down"))]);
        lead.episode.slo = name.clone();
        lead.episode.incident = 7;
        part(name, lead)
    });
    let incident = Notification { first: parts.next().expect("one"), more: parts.collect() };

    let message = json_of_all(&incident).to_string();

    assert_eq!(names.iter().find(|name| !message.contains(*name)), None, "{message}");
}

#[test]
fn blocks_of_slack_stay_within_their_limit_after_escaping() {
    let long = "&\u{6771}<".repeat(20_000);
    let message = json_of(&delivery(slack(), &[("summary", &long), ("description", &long)]));
    assert_eq!(message["attachments"][0]["color"], "#e01e5a");
    let blocks = [&message["blocks"], &message["attachments"][0]["blocks"]];
    let blocks = blocks.into_iter().flat_map(|blocks| blocks.as_array().expect("blocks"));
    for block in blocks.filter(|block| block["type"] == "section") {
        let text = block["text"]["text"].as_str().expect("a text");
        assert_eq!(block["text"]["type"], "plain_text");
        assert!((1..=3_000).contains(&text.len()), "{}", text.len());
        assert!(!text.replace("&amp;", "").replace("&lt;", "").contains(['&', '<']), "{text}");
    }
}

#[test]
fn only_lasting_refusals_are_final() {
    let (teams, hook) =
        (Receiver::Teams(Default::default()), Receiver::Webhook(Default::default()));
    for (receiver, status, code, is_final) in [
        (&teams, 400, "InvalidRequestContent", true),
        (&teams, 400, "WorkflowTriggerIsNotEnabled", false),
        (&hook, 400, "", false),
        (&hook, 410, "", true),
    ] {
        let failure = Failure { status, code: code.to_owned(), ..Failure::default() };
        assert_eq!(kind(receiver).is_final(&failure), is_final, "{failure:?}");
    }
}

#[test]
fn same_subject_keeps_the_mails_of_an_alert_together_in_gmail() {
    let Receiver::Email(mail) = email() else { unreachable!() };
    let receiver = Receiver::Email(EmailReceiver { same_subject: true, ..mail });
    let mut delivery = delivery(receiver, &[("summary", "web is failing")]);
    for resolved in [false, true] {
        delivery.row.resolved = resolved;
        let mail = json_of(&delivery).to_string();
        assert!(mail.contains("Subject: web/page in shop (alert 0)"), "{mail}");
    }
}

#[test]
fn labels_of_a_probe_get_names_that_all_alertmanagers_accept() {
    let labels = [("a.b/c", "1"), ("x-y", "2"), ("x_y", "3"), ("1st", "4"), ("of.policy", "5")];
    let episode = EpisodeRecord {
        labels: labels.map(|(k, v)| (k.to_owned(), v.to_owned())).into(),
        inherited_labels: ["a.b/c", "x-y", "1st"].map(str::to_owned).into(),
        ..EpisodeRecord::default()
    };
    assert_eq!(
        serde_json::json!(alertmanager_labels(&episode)),
        serde_json::json!({"a_b_c": "1", "x_y": "3", "_1st": "4", "of.policy": "5"})
    );
}

#[test]
fn reminder_says_whether_its_alert_is_acknowledged() {
    for (acknowledgement, heading, asks) in [
        (None, "STILL FIRING, not acknowledged: db is down", true),
        (Some(Acknowledgement::default()), "STILL FIRING, acknowledged: db is down", false),
    ] {
        let mut alert = delivery(slack(), &[("summary", "db is down")]);
        alert.row.notice = Notice::Reminder.into();
        alert.episode.acknowledgement = acknowledgement;
        alert.has_reminders = true;

        let message = json_of(&alert).to_string();

        assert!(message.contains(heading), "{message}");
        assert_eq!(message.contains("acknowledge to stop reminders"), asks, "{message}");
    }
}

#[test]
fn repetition_after_a_restore_announces_no_reminders() {
    let mut alert = delivery(slack(), &[("summary", "db is down")]);
    alert.row.notice = Notice::Reminder.into();

    let message = json_of(&alert).to_string();

    assert!(message.contains("STILL FIRING") && !message.contains("reminders"), "{message}");
}

#[test]
fn alerts_of_one_incident_keep_the_details_of_the_cause() {
    let message = |incidents: [u64; 2]| {
        let [first, second] =
            [("db", incidents[0]), ("web", incidents[1])].map(|(name, number)| {
                let summary = format!("{name} is down");
                let mut alert =
                    delivery(slack(), &[("summary", &summary), ("next_step", "restart")]);
                (alert.episode.incident, alert.row.escalated_after_us) = (number, 900_000_000);
                alert.episode.slo = name.to_owned();
                part(name, alert)
            });
        json_of_all(&Notification { first, more: vec![second] })["text"].clone()
    };

    assert_eq!(
        message([1, 1]),
        "FIRING: db is down; also web\nNext step: restart\nEscalated: not acknowledged within 15 \
         min\n(2 alerts in shop)"
    );
    assert_eq!(
        message([1, 2]),
        "FIRING: 2 alerts: db, web\n\u{2022} db is down\n\u{2022} web is down\nEscalated: not \
         acknowledged within 15 min\n(2 alerts in shop)"
    );
}

/// An alert of one incident about a site that answers 502. With a zone, it does so only there.
fn site_down(name: &str, zone: &str) -> Part {
    let mut alert = delivery(slack(), &[("about", "Nobody can pay"), ("steps", "Call Ann")]);
    let message = "status 502, want 200-299".to_owned();
    let observed = Observed {
        reasons: vec![Reason::StatusMismatch.into()],
        target: format!("https://{name}.example/"),
        run: Some(RunDetail { http_status: 502, message, ..RunDetail::default() }),
        failing_zones: zone.split_whitespace().map(str::to_owned).collect(),
        working_zones: vec!["office".to_owned()],
        ..Observed::default()
    };
    let down = alert_evidence::Problem::Down(alert_evidence::Down::default());
    alert.episode.evidence =
        Some(AlertEvidence { observed: Some(observed), problem: Some(down), ..Default::default() });
    alert.episode.slo = name.to_owned();
    alert.episode.incident = 1;
    alert.episode.outage = Some(BadRuns { bad: 3, ..BadRuns::default() });
    alert.words = probity_core::alerting::words::of(&probity_core::State::new(), &alert.episode);
    part(name, alert)
}

#[test]
fn title_counts_the_sites_that_fail_alike_and_names_the_zones_of_others() {
    for (zones, heading) in [
        (&["", "", "", ""][..], "4 sites are down: a, b and 2 more"),
        (&["eu", "eu", "eu"], "3 sites are down from eu: a, b and 1 more"),
        (&["", "eu", ""], "a is down (status 502); also b from eu, and 1 more"),
        (
            &["eu", "us"],
            "a is down from eu (status 502). It works from office. Also affected: b from us",
        ),
    ] {
        let mut parts =
            ["a", "b", "c", "d"].iter().zip(zones).map(|(name, zone)| site_down(name, zone));
        let message = Notification { first: parts.next().expect("a part"), more: parts.collect() };

        assert_eq!(message.texts(usize::MAX, 0).heading, format!("FIRING: {heading}"));
    }
}

#[test]
fn each_chat_shows_the_error_of_each_probe_of_an_incident() {
    for format in probity_resources::chat::FORMATS.iter().filter(|f| f.request().is_some()) {
        let webhook = WebhookReceiver { format: format.name.to_owned(), ..Default::default() };
        let [mut first, mut backup] = ["shop", "backup"].map(|name| site_down(name, ""));
        first.lead.receiver = Receiver::Webhook(webhook);
        first.lead.words.annotations.insert("description".to_owned(), "fact ".repeat(1_000));
        let run = backup.lead.words.observed.as_mut().and_then(|observed| observed.run.as_mut());
        run.expect("a run").message = "the disk is FULL".to_owned();
        let more = vec![site_down("blog", ""), backup];

        let message = json_of_all(&Notification { first, more }).to_string();

        assert!(message.contains("FULL"), "{}: {message}", format.name);
    }
}

#[test]
fn text_has_the_words_of_the_owner_and_does_not_repeat_the_status() {
    let text =
        Notification { first: site_down("a", ""), more: Vec::new() }.texts(usize::MAX, 0).text;

    assert!(text.starts_with("About: Nobody can pay\n"), "{text}");
    assert!(text.ends_with("\nSteps: Call Ann"), "{text}");
    assert!(!text.contains("502"), "{text}");
}

#[test]
fn bad_news_leads_a_resolve() {
    let mut first = site_down("db", "");
    first.lead.words.heading = "RESOLVED: db".to_owned();
    first.lead.words.still_failing = Some("web".to_owned());

    let heading = Notification { first, more: Vec::new() }.texts(usize::MAX, 0).heading;

    assert_eq!(heading, "STILL FAILING: web; RESOLVED: db");
}

#[test]
fn repeat_after_a_late_resolve_has_a_new_id() {
    let first = delivery(Receiver::Webhook(Default::default()), &[]);
    let mut repeat = first.clone();
    repeat.row.delivered_revision = 1;
    repeat.row.noticed_at_us = first.episode.fired_at_us + 1;

    assert_ne!(repeat.id_of(repeat.event()), first.id_of(first.event()));
    assert_ne!(json_of(&repeat)["id"], json_of(&first)["id"]);
}
