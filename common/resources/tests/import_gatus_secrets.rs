//! Tests that the import of Gatus keeps credentials out of its resources and its notes.

use serde_json::json;

use crate::import_gatus::{SAMPLE, endpoint, imported};

#[test]
fn no_credential_is_in_a_resource_or_a_note() {
    for (fields, kept) in [
        ("url: 'http://me:hush@a.test'", r#""password":{"secretRef":"a-password"}"#),
        ("url: 'http://hush@a.test'", r#""username":{"secretRef":"a-username"}"#),
        ("url: 'http://hush:x@a.test'", r#""username":{"secretRef":"a-username"}"#),
        ("url: 'http://a.test?to=db://u:hush@b.test'", "to=$(secrets.a-to)"),
        ("url: 'http://a.test', headers: {Referer: 'http://u:hush@b'}", "$(secrets.a-referer)"),
        ("url: 'http://a.test', body: '{\"to\":\"db://u:hush@b\"}'", r#""bodyFile":{"secretRef""#),
        ("url: 'http://a.test', body: '{\"to\":\"u@b.test\"}'", "u@b.test"),
        (r#"url: 'tcp://a.test:1', body: "AUTH hush\r\n""#, r#""send":"$(secrets.a-body)\r\n""#),
        (r#"url: 'tcp://a.test:1', body: "AUTH $P\r\n""#, r#""send":"AUTH $(secrets.p)\r\n""#),
        ("url: 'http://a.test', headers: {A: $T, Cookie: $T}", r#""A":"$(secrets.t)""#),
        ("url: 'http://a.test', extra-labels: {a: 'http://u:hush@b'}", "not kept: the label a"),
        ("url: 'http://a.test', alerts: [{type: a, description: $KEY}]", "not kept: a description"),
        ("url: 'http://a.test', group: 'http://u:hush@b'", "its name or group"),
        ("url: 'http://a.test', client: {proxy-url: 'http://hush@p.test'}", "may be a token"),
        ("url: 'http://me:hush/hush@a.test'", "percent-encode"),
        ("url: 'tcp://me:hush@a.test:1'", "only a host and a port"),
        ("url: 'http://a.test/$API_KEY/$$x'", "http://a.test/$(secrets.api-key)/$x"),
        ("url: 'http://${AUTH_HOST}/'", "http://$(params.AUTH_HOST)/"),
        ("url: 'http://a.test/b;jsessionid=hush'", "/b;jsessionid=$(secrets.a-jsessionid)"),
        ("url: 'http://a.test/b?c=1#access_token=hush'", r#""http://a.test/b?c=1""#),
        ("url: 'http://a.test', client: {dns-resolver: 'tcp://u:hush@192.0.2.1:53'}", "u:[secret]"),
        (
            r#"url: 'http://a.test', body: "--x\nDisposition: name=\"pwd\"\n\nhush\n--x--""#,
            r#""bodyFile":{"secretRef""#,
        ),
        ("url: 'ws://a.test?token=hush'", "token=$(secrets.a-token)"),
        ("url: 'http://a.test', headers: {X-Api-Key: hush}", "$(secrets.a-x-api-key)"),
        ("url: 'http://a.test', body: '{\"password\": \"hush\"}'", r#""bodyFile":{"secretRef""#),
        ("url: 'http://a.test', body: 'pass=${P}hush'", r#""bodyFile":{"secretRef""#),
        ("url: 'http://a.test', body: 'u=${U}&pass=${P}'", "u=$(secrets.u)&pass=$(secrets.p)"),
        ("url: 'http://a.test', client: {proxy-url: 'http://u:hush@p.test'}", "http://p.test:80"),
        (
            "url: 'http://a.test', client: {oauth2: {token-url: 'https://t.test', client-id: i, \
             client-secret: hush, scopes: [s]}}",
            "a-client-secret",
        ),
    ] {
        let conditions = "['[CONNECTED] == true', '[BODY].token == hush-hush-hush-hush']";
        let imported = endpoint(&format!("conditions: {conditions}, {fields}"));

        let all = json!([imported.documents, imported.notes]).to_string();
        assert!(all.contains(kept), "{fields}: {all}");
        assert!(!all.contains("hush"), "{fields}: {all}");
    }
    for text in [SAMPLE, &SAMPLE.replace("name: Zone", "name: http://u:hush@a.test")] {
        assert!(!format!("{:?}", imported(text)).contains("hush"));
    }
}

#[test]
fn random_value_or_doubtful_variable_is_a_secret() {
    const KEY: &str = "Qm7xT2vLp9Rk4Wz8Hc3Nf6";
    for (fields, kept) in [
        ("url: 'http://a.test/?code=KEY==&n=1'", "/?code=$(secrets.a-code)&n=1"),
        ("url: 'http://a.test/ping/KEY/x?KEY0'", "/ping/$(secrets.a-path)/x?$(secrets.a-query)"),
        ("url: 'http://a.test', headers: {X-Gh: KEY}", "$(secrets.a-x-gh)"),
        ("url: 'http://a.test', body: 'a=KEY'", r#""bodyFile":{"secretRef""#),
        ("url: 'http://a.test', extra-labels: {a: 'http://b?c=KEY'}", "not kept: the label a"),
        ("url: 'http://a.test', headers: {X-Gh: $GITHUB_PAT}", "$(secrets.github-pat)"),
        (
            "url: 'http://a.test/$A?b=$B&c=$APP_ENV'",
            "$(params.A)?b=$(secrets.b)&c=$(params.APP_ENV)",
        ),
        ("url: 'http://a.test', body: '$A $REGION'", "$(secrets.a) $(params.REGION)"),
        ("url: 'http://a.test', headers: {Host: $SITE}", "$(params.SITE)"),
        ("url: 'http://a.test', headers: {A: $V}", "because it may contain a credential"),
    ] {
        let fields = fields.replace("KEY", KEY);
        let imported = endpoint(&format!("conditions: ['[BODY].a == $V'], {fields}"));

        let all = json!([imported.documents, imported.notes]).to_string();
        assert!(all.contains(kept) && !all.contains(KEY), "{fields}: {all}");
    }
}
