//! Tests the suggestions with commands that users of other tools type.

use super::*;

fn words(line: &str) -> Vec<String> {
    line.split(' ').map(str::to_owned).collect()
}

const GUESSES: &[(&str, &str)] = &[
    ("probes", "get probes"),
    ("probe list", "get probes"),
    ("-n shop monitors ls --json", "get probes -n shop --output=json"),
    ("list-probes", "get probes"),
    ("get prboes", "get probes"),
    ("get nodes", "get probers"),
    ("get zones", "zones"),
    ("get shop", "get probe shop"),
    ("prober list", "get probers"),
    ("incident view 12", "describe incident 12"),
    ("show shop", "describe shop"),
    ("status shop", "describe shop"),
    ("descirbe shop", "describe shop"),
    ("rm shop --force", "delete shop"),
    ("receiver rm chat", "delete receiver chat"),
    ("logs shop -f", "events --for shop --watch"),
    ("create probe https://a.test", "add https://a.test"),
    ("logs shop --tail 20", "events --for shop"),
    ("logs shop --tail=20 -f", "events --for shop --watch"),
    ("incident comment 1 --body full", "incident note 1 full"),
    ("incident note 1 --body=full", "incident note 1 full"),
    ("create probe api --url https://a.test", "add --name api https://a.test"),
    ("create -f a.yaml", "apply -f a.yaml"),
    ("create slo web", "apply --file PATH"),
    ("apply a.yaml", "apply --file a.yaml"),
    ("check https://a.test", "probe https://a.test"),
    ("check shop", "run shop"),
    ("run scenario outage", "gameday run outage"),
    ("pause shop 2h", "pause shop --for 2h"),
    ("mute shop --duration 2h", "silence shop --for 2h"),
    ("silence list", "get silences"),
    ("unmute s-3", "delete silence s-3"),
    ("notify test chat", "receiver test chat"),
    ("create token anna", "token create anna"),
    ("config use-context prod", "context use prod"),
    ("backup create a.tar", "backup a.tar"),
    ("backup restore a.tar", "restore a.tar"),
    ("snapshot save a.tar", "backup a.tar"),
    ("auth login --server a.test:1", "context add --server a.test:1 NAME"),
    ("auth status", "context list"),
    ("login prod", "context add prod"),
    ("server start", "up"),
    ("chaos", "gameday --help"),
    ("chaos run outage", "gameday run outage"),
    ("chaos inject latency --target shop", "fault --help"),
    ("chaos stop --all", "halt --help"),
    ("budget web", "slo budget web"),
    ("slo budget slo web", "slo budget web"),
    ("serve --notify https://chat.test/secret", "up --notify URL"),
];

#[test]
fn guess_leads_to_the_command_that_works() {
    let mut wrong = Vec::new();
    for &(typed, expected) in GUESSES {
        let suggested = suggest(&words(typed));
        if suggested.as_deref() != Some(expected) {
            wrong.push((typed, suggested));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn nothing_is_suggested_without_an_equivalent() {
    for typed in
        ["frobnicate", "rm shop --dry-run", "delete probe shop --dry-run", "get probes --sort-by x"]
    {
        assert_eq!(suggest(&words(typed)), None, "{typed}");
    }
}

#[test]
fn subcommand_of_another_tool_never_becomes_a_name() {
    for typed in
        ["auth logout", "auth token", "login status", "server stop", "setup probe", "snapshot list"]
    {
        let suggested = suggest(&words(typed)).unwrap_or_default();

        let creates = ["context add", "up", "backup"].iter().any(|c| suggested.starts_with(c));
        assert!(!creates, "{typed}: {suggested}");
    }
}
