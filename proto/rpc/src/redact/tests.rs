use super::*;

fn hidden(secret: &str, text: &str) -> String {
    let redactor = Redactor::default();
    redactor.add(secret);
    redactor.text(text.to_owned())
}

#[test]
fn secret_is_hidden_in_every_form_in_which_it_travels() {
    let secret = "s3cr3t/Kä\"y+1&x";
    let base64 =
        |text: String| base64::Engine::encode(&base64::engine::general_purpose::STANDARD, text);
    let url_safe =
        |text: String| base64::Engine::encode(&base64::engine::general_purpose::URL_SAFE, text);
    for (form, travels) in [
        ("as it is", secret.to_owned()),
        ("after a prefix", format!("Bearer {secret}")),
        ("JSON", serde_json::Value::from(secret).to_string()),
        ("debug output", format!("{secret:?}")),
        ("URL", "s3cr3t%2FK%C3%A4%22y%2B1%26x".to_owned()),
        ("URL, lower case", "s3cr3t%2fk%c3%a4%22y%2b1%26x".to_owned()),
        ("HTML", "s3cr3t/Kä&quot;y+1&amp;x".to_owned()),
        ("Basic", base64(format!("me:{secret}"))),
        ("Basic of another name", base64(format!("you:{secret}"))),
        ("base64 for URLs", url_safe(format!("a{secret}"))),
        ("hexadecimal", secret.bytes().map(|b| format!("{b:02X}")).collect()),
        ("lower case", secret.to_lowercase()),
    ] {
        let text = hidden(secret, &format!("header \"x-echo\" is {travels:?}, want \"ok\""));
        assert!(text.contains(HIDDEN), "{form}: {text}");
        assert!(
            text.starts_with("header \"x-echo\" is ") && text.ends_with("want \"ok\""),
            "{text}"
        );
        let around = text.replace(HIDDEN, "").len();
        assert!(around < 55, "{form}: too much is left of it: {text}");
    }
}

#[test]
fn secret_is_hidden_however_its_characters_are_escaped() {
    let secret = "Kv9_x-\"Zä/q<7&";
    let bytes = |escape: fn(u8) -> String| secret.bytes().map(escape).collect::<String>();
    let characters = |escape: fn(u32) -> String| -> String {
        secret.chars().map(|c| escape(u32::from(c))).collect()
    };
    let url = bytes(|b| format!("%{b:02X}"));
    for (form, travels) in [
        ("URL, lower case", bytes(|b| format!("%{b:02x}"))),
        ("URL twice", url.replace('%', "%25")),
        ("URL", url),
        ("bytes", bytes(|b| format!("\\x{b:02x}"))),
        ("HTML, decimal", characters(|c| format!("&#{c};"))),
        ("HTML, zeros and no semicolon", characters(|c| format!("&#000000000000{c}"))),
        ("HTML, hexadecimal", characters(|c| format!("&#x{c:x};"))),
        ("HTML, upper case", characters(|c| format!("&#X{c:X};"))),
        ("HTML in JSON", characters(|c| format!("\\u0026#{c};"))),
        ("JSON", characters(|c| format!("\\u{c:04x}"))),
        ("Rust", characters(|c| format!("\\u{{{c:x}}}"))),
        ("each in another way", r#"%4Bv&#57;_\x78-\"&#x5a;\u00e4\/q&lt;7&amp;"#.to_owned()),
        ("every second one", r"K%769%5Fx%2D&quot;%5Aä%2Fq%3C7%26".to_owned()),
    ] {
        assert_eq!(hidden(secret, &travels), HIDDEN, "{form}: {travels}");
        let text = hidden(secret, &format!("100% is {travels:?}, want \"a\\b\" & %41"));
        assert_eq!(text, "100% is \"[secret]\", want \"a\\b\" & %41", "{form}: {travels}");
    }
    for (secret, text, shown) in [
        ("1234", "pin=%31%32&#51;4.", "pin=[secret]."),
        ("ok", r#"is "%6f%6B", want none"#, r#"is "[secret]", want none"#),
        ("abcdefghijkl", "is %61%62%63...", "is [secret]..."),
        ("a%41b%42c%43", "is a%41b%42c%43", "is [secret]"),
        ("pony\u{1f40e}x", r#"is "pony\ud83d\udc0ex""#, r#"is "[secret]""#),
    ] {
        assert_eq!(hidden(secret, text), shown);
    }
}

#[test]
fn text_with_other_escapes_stays_as_it_is() {
    for text in [
        "%",
        "%4",
        "%zz &; &# &#; &#x; &#xg; &#99999999999999999999; &unknown;",
        r"\",
        r"\x4 \u \u{ \u{} \u{ffffff} \ud83d \ud83d\u0041 \q C:\new\table\users",
        "%41%42%43%44%45%46%47%48%49 &#65;&#66; \\u0041\\u0042 \u{fc}",
        "%ff%fe\\xff & 100 % of a\\nb",
    ] {
        assert_eq!(hidden("correct-horse-battery", text), text);
    }
}

#[test]
fn part_of_a_secret_is_hidden_where_a_message_cut_it() {
    let secret = "abcdefghijklmnopqrstuvwxyz";
    for (text, shown) in [
        ("is \"Bearer abcdefghijkl...\", want none", "is \"Bearer [secret]...\", want none"),
        ("is \"Bearer abc...\", want none", "is \"Bearer [secret]...\", want none"),
        ("is \"Bearer a\u{2026}\"", "is \"Bearer [secret]\u{2026}\""),
        ("ends with mnopqrstuvwxyz", "ends with [secret]"),
        ("nothing of it...", "nothing of it..."),
        ("the alphabet begins with abc", "the alphabet begins with abc"),
    ] {
        assert_eq!(hidden(secret, text), shown);
    }
}

#[test]
fn short_secret_does_not_destroy_every_text() {
    for (secret, text, shown) in [
        ("a", "a target has answered", "a target has answered"),
        ("ok", "status 200: ok, look", "status 200: ok, look"),
        (
            "ok",
            "header \"x\" is \"Bearer ok\", want \"no\"",
            "header \"x\" is \"Bearer [secret]\", want \"no\"",
        ),
        ("ok", "$.status is \"ok\"", "$.status is \"[secret]\""),
        ("ok", "is \"look\"", "is \"look\""),
        ("ok", "ok", "[secret]"),
        ("1234", "pin=1234.", "pin=[secret]."),
    ] {
        assert_eq!(hidden(secret, text), shown, "{secret:?}");
    }
}

#[test]
fn parts_of_a_value_that_are_not_secret_stay() {
    let pem = "-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEG\n-----END PRIVATE KEY-----\n";
    for (secret, text, shown) in [
        (pem, "want -----BEGIN PRIVATE KEY-----", "want -----BEGIN PRIVATE KEY-----"),
        (pem, "got MIGHAgEAMBMGByqGSM49AgEG", "got [secret]"),
        (
            "https://hooks.example.com/services/T0001/zzzz9yyyxxxx",
            "no route to hooks.example.com: https://hooks.example.com/services/T0001/zzzz9yyyxxxx",
            "no route to hooks.example.com: https://hooks.example.com/services/[secret]/[secret]",
        ),
        (
            r#"{"username":"probe","password":"hunter2"}"#,
            "$.username is \"probe\", password: hunter2",
            "$.username is \"[secret]\", password: [secret]",
        ),
        ("https://example.com?token=abc123XYZ", "bad token abc123XYZ", "bad token [secret]"),
        ("http://probe:letmein@proxy:3128", "probe sent letmein", "probe sent [secret]"),
        ("postgres://app:Winter24#x@db/main", "got Winter24#x", "got [secret]"),
        ("session=deadbeef; theme=dark", "got deadbeef", "got [secret]"),
    ] {
        assert_eq!(hidden(secret, text), shown);
    }
}

#[test]
fn several_secrets_are_hidden_between_multibyte_characters() {
    let redactor = Redactor::default();
    assert!(redactor.is_empty());
    for secret in ["first-secret", "zweites-Geheimnis-ä", ""] {
        redactor.add(secret);
    }
    assert_eq!(
        redactor.text("ü first-secret ü zweites-Geheimnis-ä ü first-secret".to_owned()),
        "ü [secret] ü [secret] ü [secret]"
    );
    assert_eq!(
        Redactor::default().text("first-secret".to_owned()),
        "first-secret",
        "another run's"
    );
}

#[test]
fn log_hides_secrets_that_any_run_used_recently() {
    Redactor::default().add("a-token-of-some-run");
    note_for_log("the-url-of-a-heartbeat");
    let mut lines = Vec::new();
    let mut log = LogWriter(&mut lines);
    let line = "TRACE Request: \"authorization: Bearer a-token-of-some-run\\r\\n\" \
        the-url-of-a-heartbeat\n";
    log.write_all(line.as_bytes()).expect("written");
    assert_eq!(
        String::from_utf8_lossy(&lines),
        "TRACE Request: \"authorization: Bearer [secret]\\r\\n\" [secret]\n"
    );
    for n in 0..2 * KNOWN_MAX {
        note_for_log(&format!("value number {n} of many"));
        note_for_log("used-all-the-time");
    }
    assert!(known().secrets.len() <= KNOWN_MAX);
    assert_eq!(for_log("used-all-the-time"), HIDDEN);
}
