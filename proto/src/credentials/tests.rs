use super::*;

/// Checks lines in which each credential stands between `«` and `»`.
fn assert_hidden(scope: Scope, lines: &[&str]) {
    for line in lines {
        let parts = line.split(['«', '»']).enumerate();
        let expected: String =
            parts.map(|(index, part)| if index % 2 == 0 { part } else { HIDDEN }).collect();

        assert_eq!(hide(&line.replace(['«', '»'], ""), scope), expected);
        assert_eq!(hide(&expected, scope), expected, "a hidden text stays as it is");
    }
}

#[test]
fn credentials_in_urls_are_hidden() {
    let lines = [
        "https://a.test/b?keyword=shoes&api_key=«k1»&page=2#top",
        "https://a.test/b;jsessionid=«A1»/c?q=1#access_token=«k2»&state=x",
        "https://a.test/?a=1&code=«Qm7xT2-vLp9Rk4_Wz8Hc3Nf6==»",
        "https://a.test/?«3f9a0c7be1d24a58b6e0c9d7f1a2b3c4»",
        "https://a.test/login?next=«/cart?token=abc»&a=1",
        "redirected to \"/?a&X-Amz-Signature=«f00»&sig=«x%2F»\" twice",
        "error for url (http://a.test/ü?token=«é»): refused",
        "shop/feeds/http://a.test/?token=«abc» is down",
        "postgres://app:«x1y»@db/shop and redis://:«p@ss»@cache:6379",
        "https://«ghp_abc»@git.test/a, http://me:«hu/s#h»@a.test",
        "invalid IP address \"me:«hush»@192.0.2.1:53\"",
    ];

    assert_hidden(Scope::Urls, &lines);
    assert_hidden(Scope::Text, &lines);
}

#[test]
fn keys_in_paths_are_hidden() {
    let lines = [
        "https://api.telegram.org/bot123456:«AAHdqTcvCH1vGWJxfSeofSAs0K5PALD-saw»/getMe",
        "GET /bot123456%3A«AAHdqTcvCH1vGWJxfSeofSAs0K5PALD-saw»/getMe failed",
        "https://hooks.slack.com/services/T024BE7LD/B01AB2CD3/«abcdefghijKLMNOPqrstuvwx»",
        "https://hooks.slack.com/triggers/E024BE7LD/71234567/«3f9a0c7be1d24a58b6e0c9d7f1a2b3c4»",
        "https://discord.com/api/webhooks/112233445566778899/«Qm7xT2-vLp9Rk4_Wz8Hc3Nf6»/slack",
        "(https://hc-ping.com/«11111111-2222-4333-8444-555555555555»), twice",
        "hc-ping.com/«Qm7xT2vLp9Rk4Wz8Hc3Nf6»/backup",
        "shop/probe:a%2Fhttp:%2F%2Fa.test%2Fping%2F«Qm7xT2vLp9Rk4Wz8Hc3Nf6»/down#1",
        "https://nosnch.in/«c2354d53d2»",
        "https://mainnet.infura.io/v3/«3f9a0c7be1d24a58b6e0c9d7f1a2b3c4»",
        "https://chat.test/hooks/«x7k2m9q4w8e1r5t3y6u0i2o4p7»?token=«abc»",
        "shop/jobs/http://a.test:8000/ping/«5d1c7e0a-93b4-4f6e-a2d8-0c7b1e9f3a46»;a=1",
        "https://maker.ifttt.com/trigger/a/with/key/«Qm7xT2vLp9Rk4Wz8Hc3Nf6»",
        "https://a.test/feed/«glpat-Qm7xT2vLp9Rk4Wz8Hc3N»/all",
    ];

    assert_hidden(Scope::Urls, &lines);
    assert_hidden(Scope::Text, &lines);
}

#[test]
fn ordinary_paths_stay_as_they_are() {
    for url in [
        "https://shop.test/dp/B08N5WRWNW/products/prod_Qm7xT2vLp9Rk4Wz8",
        "https://git.test/a/b/commit/3f9a0c7be1d24a58b6e0c9d7f1a2b3c4d5e6f708",
        "https://a.test/api/orders/5d1c7e0a-93b4-4f6e-a2d8-0c7b1e9f3a46",
        "https://a.test/api/webhooks/5d1c7e0a-93b4-4f6e-a2d8-0c7b1e9f3a46/deliveries",
        "https://a.test/api/webhooks/123456/deliveries",
        "https://a.test/5d1c7e0a-93b4-4f6e-a2d8-0c7b1e9f3a46/v2.0/.well-known/keys",
        "https://docs.test/document/d/1BxiMVs0XRA5nFMdKvBdBZjgmUUqptlbs74OgvE2upms/edit",
        "https://shop.test/key/windows-11-pro-x64-22h2",
        "https://docs.test/hooks/useSyncExternalStoreWithSelector",
        "https://a.test/services/Tax/advice/for-small-and-medium-businesses",
        "https://scan.test/token/0x3f9a0c7be1d24a58b6e0c9d7f1a2b3c4d5e6f708",
        "https://cdn.test/push/app.3f9a0c7be1d24a58.js",
        "https://a.test/v1.22.3-rc1/ping/eu-west-1/bottles:2027",
        "https://a.test/bot123456:$(secrets.bot)/ping/$(secrets.ping)/push/TOKEN",
        "shop/ping/5d1c7e0a-93b4-4f6e-a2d8-0c7b1e9f3a46",
    ] {
        assert_eq!(hide(url, Scope::Text), url);
    }
}

#[test]
fn credentials_on_error_pages_are_hidden() {
    assert_hidden(
        Scope::Text,
        &[
            "cannot connect: host=db user=app password=«swordfish» dbname=shop",
            "Server=db;User Id=sa;Password=«a&b/c»;Encrypt=true",
            "jdbc:sqlserver://db;user=sa;password=«x1y»",
            r#"{"user": "app", "password": "«a \"b\" c»", "passcode": «123456», "port": 5432}"#,
            r#"body is "{\"client_secret\":\"«x1y»\"}", want ok"#,
            "{&quot;apiKey&quot;: &quot;«x1y»&quot;}",
            r#"{"token": "«cut in the mid»"#,
            r#"{"tokens":["«x1y","z2w»"], "items": ["x1y"], "keys": ["x1y"], "token": []}"#,
            "db:\n  password: «swordfish»\n  token: «abc»\n  port: 5432",
            "login failed with password: «Hn42Zq81», retrying",
            "Array ( [db_password] => «x1y» ) ['secret' => '«x1y»']",
            "DB_PASSWORD '«x y»' APP_KEY «base64:Zm9v» DEBUG True",
            "+ PGPASSWORD='«x y»' psql; cli --password «hush»",
            "<password>«x1y»</password>",
            "Authorization: Bearer «x1y»\r\nCookie: «a=1; sid=2»\r\nAccept: */*",
            "sent Basic «bWU6aHVzaA==» and Bearer «eyJhbGci.eyJzdWIi.c2ln»",
            "Content-Disposition: form-data; name=\"password\"\r\n\r\n«hush»\r\n--x--",
        ],
    );
}

#[test]
fn credentials_in_command_lines_are_hidden() {
    assert_hidden(
        Scope::Text,
        &[
            "+ curl -u anna:«hush» https://a.test",
            "/usr/bin/curl -fsSu 'anna:«hu sh»' a.test; curl -uanna:«hush»; ls",
            "curl a.test \\\n  --user anna:«hush» --proxy-user=bob:«hush»",
            "curl https://a.test/login -u «Qm7xT2vL»:",
            "Command '['curl', '-u', 'anna:«hush»']' returned 7",
            "['mysql', '-p«hush»']",
            r#"{"run":["curl","-u","anna:«hush»","a.test"]}"#,
            "mysqldump -h db -uroot -p«hush» shop | gzip",
            "out=$(mysql -p'«hu sh»' shop)",
            "sshpass -p «hush» ssh -p 2222 db",
            "redis-cli -h cache -a «hush» ping",
            "docker login -u anna -p «hush» registry.test",
            "client --password «hush» --password=«hush»",
        ],
    );
}

#[test]
fn ordinary_command_lines_stay_as_they_are() {
    for text in [
        "mkdir -p x; ssh -p22 db; sort -u a:b",
        "docker run --user 1000:1000 -u app:app shop",
        "docker run --name mysql -p3306 mysql -p3306:3306",
        "curl -u anna https://a.test",
        "curl -u anna:$PASS --user-agent shop:1.2 https://a.test",
        "curl https://a.test | sort -u a:b",
        "curl https://a.test\nsort -u a:b",
        "mysql -u root -p shop -P3306 --port=3306",
        "mysqldump shop && cp -pr a b",
        "mongosh -u anna -p --host db",
        "login -p anna",
        "curl: (7) Failed to connect; usage: curl -u USER:PASSWORD",
    ] {
        assert_eq!(hide(text, Scope::Text), text);
    }
}

#[test]
fn request_has_credentials_under_further_names() {
    assert_hidden(
        Scope::Request,
        &["key=«abc»&keyword=shoes&pass=«hush»", r#"{"auth":"«abc»"}"#, "AUTH «me hush»\r\n"],
    );
}

#[test]
fn ordinary_texts_stay_as_they_are() {
    for text in [
        "502 Bad Gateway nginx/1.25.3",
        "FATAL: password authentication failed for user \"app\"",
        "Access denied for user 'app'@'10.0.0.1' (using password: YES)",
        "invalid token: signature has expired",
        "SyntaxError: Unexpected token: '<' at position 0",
        "Missing API key. Forgot your password? Token: expired",
        r#"{"error":"invalid_token","token_type":"Bearer","token":null,"tokens":1500}"#,
        r#"{"password":["is too short"],"token":"This field is required.","key":"user:17"}"#,
        "WWW-Authenticate: Bearer realm=\"shop\", error=\"invalid_token\"",
        "Basic authentication is required; send Authorization: Bearer TOKEN",
        "duplicate key value violates unique constraint: Key (id)=(7), cache_key=home",
        "<Code>NoSuchKey</Code><Key>logo.png</Key>",
        "<label>Password:</label><input name=\"password\" type=\"password\">",
        "cannot read secret shop-token: /srv/secrets/shop-token is empty",
        "exit status 3: [secret]: db1 is full",
        "DB_PASSWORD is not set, PWD=/srv/shop",
        "at auth::Token::parse (token.rs:17), if token == other",
        "no token from http://127.0.0.1:81/token: status 401",
        "request 5d1c7e0a-93b4-4f6e-a2d8-0c7b1e9f3a46 failed at 12:30:01",
        "write to mailto:anna@shop.example, or pull shop:1.2@sha256:3f9a0c7b",
        "postgres://app@db:5432/shop http://[::1]:80/@anna https://a.test:8443/@anna",
        "https://a.test/?code=200&q=getUserAccountDetails&page=summer-sale-2027-blue-shoes",
        "https://a.test/?since=2027-01-05T03:00:00Z&bypassCache=true&session=1",
        "https://a.test/?token=$(secrets.a)&key=$(captures.b) https://HOST/?token=TOKEN",
        "http://USER:PASSWORD@HOST:PORT, password: {secretRef: db}",
    ] {
        assert_eq!(hide(text, Scope::Text), text);
    }
}

#[test]
fn labels_that_differ_only_in_a_credential_stay_different() {
    let [a, b] = ["http://a.test/?token=abc", "http://a.test/?token=abd"].map(hide_in_label);

    assert!(a.starts_with("http://a.test/?token=[secret-") && !a.contains("abc"), "{a}");
    assert_ne!(a, b);
    assert_eq!(hide(&a, Scope::Text), a);
    assert_eq!(hide_in_label("store-17"), "store-17");
}

#[test]
fn key_has_the_same_hidden_form_in_each_name() {
    let names = |key: &str| {
        let source = format!("probe:web/{key}");
        [
            format!("shop/web/{key}"),
            format!("web ({key}) is down"),
            format!("{source}/down fired"),
            format!("{}#1", crate::key::joined(&["shop", source.as_str(), "down"])),
            source,
        ]
    };
    for key in [
        "http://a.test/?token=hush",
        "http://a.test/?token=hush%2B/Qm7&page=2",
        "http://a.test/ping/hush7xT2vLp9Rk4Wz8Hc3Nf6",
        "http://a.test/bot123456:hush7xT2vLp9Rk4Wz8Hc3Nf6/status",
    ] {
        let shown = hide_in_label(key);

        assert!(!shown.contains("hush"), "{shown}");
        assert_eq!(names(key).map(|name| hide_in_label(&name).into_owned()), names(&shown));
    }
}

#[test]
fn credentials_in_arguments_are_replaced() {
    for (arguments, expected) in [
        (&["curl", "-u", "anna:hush", "a.test"][..], "curl|-u|anna:X|a.test"),
        (&["client", "--password", "hu sh", "-v"], "client|--password|X|-v"),
        (&["sh", "-c", "mysql -phush shop"], "sh|-c|mysql -pX shop"),
        (&["mkdir", "-p", ""], "mkdir|-p|"),
    ] {
        assert_eq!(replace_in_arguments(arguments, "X").join("|"), expected);
    }
}

#[test]
fn bare_url_has_no_login_and_no_parameters() {
    for (url, bare) in [
        ("https://me:secret@sso.example/login?token=secret", "https://sso.example/login"),
        ("/login;jsessionid=secret", "/login"),
        ("//me@sso.example#secret", "//sso.example"),
        ("me:secret@db:5432", "db:5432"),
    ] {
        assert_eq!(bare_url(url), bare);
    }
}

#[test]
fn any_sequence_of_syntax_can_be_searched() {
    let parts = ["token", "=", ":", "@", "://", "?", ";", "\"", " ", "ü", "a1", "\\", "<", "#"];
    for number in 0..parts.len().pow(4) {
        let part = |place| parts[number / parts.len().pow(place) % parts.len()];
        let text: String = (0..4).map(part).collect();

        for found in find(&text, Scope::Request) {
            assert!(text.get(found).is_some_and(|value| !value.is_empty()), "{text}");
        }
    }
}
