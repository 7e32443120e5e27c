//! Parses one-shot targets with options after a `?`, such as
//! `ping://host?count=10&maxRtt.p95=20ms`. The target is converted to a probe resource and parsed
//! as one, so all options have the names, limits and error messages of resources.

use probity_proto::probe_kind::ProbeKind;
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{DnsTransport, TlsOptions};
use probity_resources::target_url::TargetUrl;
use probity_resources::{SourceFile, parse};
use prost::Message;
use serde_json::{Map, Value, json};

use crate::oneshot::probe_options::ProbeOptions;

/// Parses a target that is not `http`, `https`, `tls` or a plain `tcp`. `rest` follows `://`.
pub(crate) fn parse_kind(scheme: &str, rest: &str, options: &ProbeOptions) -> Result<Kind, String> {
    let target = format!("{scheme}://{rest}");
    let url = TargetUrl::parse(&target)?;
    let mut flags = Map::new();
    for header in &options.http.headers {
        let key = match url.kind {
            ProbeKind::Grpc => "metadata",
            ProbeKind::Websocket => "headers",
            _ => continue,
        };
        if !url.options.iter().any(|(path, _)| *path == format!("{key}.{}", header.name)) {
            flags.entry(key).or_insert(Value::Null)[&header.name] = json!(header.value);
        }
    }
    for (key, text) in [("send", &options.exchange.0), ("expect", &options.exchange.1)] {
        if url.kind.facts().has_send_and_expect && !text.is_empty() {
            flags.insert(key.to_owned(), json!(text));
        }
    }
    if url.kind == ProbeKind::Tcp {
        if !flags.is_empty() && scheme != "tcp" {
            return Err(format!("{scheme}:// has its own dialogue: use tcp:// for another one"));
        }
        if options.tcp_tls || !options.starttls.is_empty() {
            flags.insert("tls".to_owned(), json!({}));
        }
        if !options.starttls.is_empty() {
            flags.insert("starttls".to_owned(), json!(options.starttls));
        }
    }
    // An option of the target overrides a flag.
    flags.retain(|key, _| url.options.iter().all(|(path, _)| path != key));
    let mut spec = json!({"interval": "24h", "target": target});
    if !flags.is_empty() {
        spec[url.kind.key()] = flags.into();
    }
    if options.timeout_us > 0 {
        spec["timeout"] = json!(format!("{}us", options.timeout_us));
    }
    let mut kind = parse_spec(&spec)?;
    if let Some(tls) = tls_options(&mut kind, scheme) {
        apply_flags(tls, &options.tls);
    }
    Ok(kind)
}

/// The TLS options of a kind, if it uses TLS.
fn tls_options<'k>(kind: &'k mut Kind, scheme: &str) -> Option<&'k mut TlsOptions> {
    match kind {
        Kind::Tcp(tcp) => {
            if !tcp.starttls.is_empty() {
                tcp.tls.get_or_insert_default();
            }
            tcp.tls.as_deref_mut()
        }
        Kind::Grpc(grpc) => grpc.tls.as_deref_mut(),
        Kind::Websocket(websocket) if scheme == "wss" => {
            Some(websocket.tls.get_or_insert_default())
        }
        Kind::Dns(dns) if matches!(dns.transport(), DnsTransport::Tls | DnsTransport::Https) => {
            Some(dns.tls.get_or_insert_default())
        }
        _ => None,
    }
}

/// Takes each TLS option that the target does not set from the flags.
fn apply_flags(of_target: &mut TlsOptions, flags: &TlsOptions) {
    let mut merged = flags.clone();
    // A merge replaces single values, but appends to a list.
    if !of_target.pins.is_empty() {
        merged.pins.clear();
    }
    merged.merge(of_target.encode_to_vec().as_slice()).expect("an encoded message decodes");
    *of_target = merged;
}

fn parse_spec(spec: &Value) -> Result<Kind, String> {
    let text =
        format!("apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: probe}}\nspec: {spec}\n");
    let parsed = parse(&[SourceFile { name: String::new(), text }], "default");
    if !parsed.problems.is_empty() {
        let problems: Vec<String> = parsed
            .problems
            .iter()
            .map(|p| {
                let path = p.path.strip_prefix("spec.").unwrap_or(&p.path);
                let hint = if p.hint.is_empty() { String::new() } else { format!(" ({})", p.hint) };
                format!("{path}: {}{hint}", p.message)
            })
            .collect();
        return Err(problems.join("; "));
    }
    let probe = parsed.resources.into_iter().find_map(|r| {
        if let Some(Spec::Probe(probe)) = r.resource.spec { Some(probe) } else { None }
    });
    let probe = probe.ok_or("the target does not describe a probe")?;
    if !probe.secrets.is_empty() {
        return Err("$(secrets.NAME) needs a file: see `probity probe -f`".to_owned());
    }
    let target = probe.targets.first().cloned().unwrap_or_default();
    probity_proto::lower::check_spec(&probe, &target)?
        .kind
        .and_then(|k| k.kind)
        .ok_or_else(|| "the target has no probe kind".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_target(scheme: &str, rest: &str) -> Result<Kind, String> {
        parse_kind(
            scheme,
            rest,
            &ProbeOptions {
                timeout_us: 5_000_000,
                tls: TlsOptions { skip_verify: true, ..TlsOptions::default() },
                ..ProbeOptions::default()
            },
        )
    }

    #[test]
    fn options_have_the_same_names_as_in_resources() {
        let Ok(Kind::Icmp(icmp)) = parse_target(
            "ping",
            "10.0.0.1?count=10&packetInterval=100ms&maxRtt.p95=20ms&dontFragment",
        ) else {
            panic!("icmp")
        };
        assert_eq!(
            (icmp.host.as_str(), icmp.count, icmp.max_rtt_p95_us, icmp.dont_fragment),
            ("10.0.0.1", 10, 20_000, true)
        );
        let Ok(Kind::Dns(dns)) = parse_target(
            "dns",
            "1.1.1.1/example.com?type=aaaa&transport=tls&expect.rcodes=[NOERROR,%20NXDOMAIN]",
        ) else {
            panic!("dns")
        };
        assert_eq!(
            (dns.server.as_str(), dns.record_type.as_str(), dns.transport()),
            ("1.1.1.1", "AAAA", DnsTransport::Tls)
        );
        assert_eq!(
            dns.expect.map(|e| e.rcodes),
            Some(vec!["NOERROR".to_owned(), "NXDOMAIN".to_owned()])
        );
        assert!(dns.tls.is_some_and(|t| t.skip_verify));
        let Ok(Kind::Dns(dns)) =
            parse_target("dns", "1.1.1.1/example.com?expect={rcodes:%20[NXDOMAIN]}")
        else {
            panic!("dns")
        };
        assert_eq!(dns.expect.map(|e| e.rcodes), Some(vec!["NXDOMAIN".to_owned()]));
        let Ok(Kind::Dns(dns)) = parse_target("dns", "1.1.1.1/example.com?dnssec") else {
            panic!("dns")
        };
        assert!(dns.validate.is_some(), "{dns:?}");
        let Ok(Kind::Dns(dns)) = parse_target("dns", "/example.com") else { panic!("dns") };
        assert_eq!((dns.server.as_str(), dns.name.as_str()), ("", "example.com"));
        let Ok(Kind::Grpc(grpc)) = parse_target("grpcs", "shop.example:443/shop.Cart") else {
            panic!("grpc")
        };
        assert_eq!(
            (grpc.address.as_str(), grpc.service.as_str(), grpc.tls.is_some()),
            ("shop.example:443", "shop.Cart", true)
        );
        let Ok(Kind::Websocket(ws)) =
            parse_target("wss", "shop.example/chat?room=1#send=hi&expect=^HI$")
        else {
            panic!("websocket")
        };
        assert_eq!((ws.url.as_str(), ws.dialogue.len()), ("wss://shop.example/chat?room=1", 2));
        let Ok(Kind::Udp(udp)) = parse_target("udp", "127.0.0.1:9?sendHex=00ff") else {
            panic!("udp")
        };
        assert_eq!(udp.send, [0, 255]);
    }

    #[test]
    fn headers_and_dialogues_apply_to_every_kind_that_supports_them() {
        let header = |name: &str, value: &str| probity_proto::v1::Header {
            name: name.to_owned(),
            value: value.to_owned(),
        };
        let http = probity_proto::v1::HttpCheck {
            headers: vec![header("X-Store", "7")],
            ..probity_proto::v1::HttpCheck::default()
        };
        let options = ProbeOptions {
            timeout_us: 5_000_000,
            http,
            exchange: ("{\"id\": 7}".to_owned(), "[0-9]+".to_owned()),
            ..ProbeOptions::default()
        };
        let Ok(Kind::Websocket(ws)) = parse_kind("ws", "h/", &options) else { panic!("websocket") };
        assert_eq!((ws.headers.len(), ws.dialogue.len()), (1, 2), "{ws:?}");
        let Ok(Kind::Udp(udp)) = parse_kind("udp", "h:1?expect=\\{", &options) else {
            panic!("udp")
        };
        assert_eq!((udp.send.as_slice(), udp.expect.as_str()), (b"{\"id\": 7}".as_slice(), "\\{"));
        let Ok(Kind::Grpc(grpc)) = parse_kind("grpc", "h:1", &options) else { panic!("grpc") };
        assert_eq!(grpc.metadata.len(), 1, "{grpc:?}");
    }

    #[test]
    fn global_tls_options_apply_to_every_kind_that_uses_tls() {
        let tls = TlsOptions {
            min_days: 14,
            pins: vec!["p".to_owned()],
            client_certificate_secret_ref: "cert".to_owned(),
            ..TlsOptions::default()
        };
        let options = ProbeOptions { timeout_us: 5_000_000, tls, ..ProbeOptions::default() };
        for (scheme, rest) in [
            ("grpcs", "h:1"),
            ("wss", "h/"),
            ("dns", "1.1.1.1/a?transport=tls"),
            ("dns", "1.1.1.1/a?transport=https&tls.minDays=3"),
        ] {
            let mut kind = parse_kind(scheme, rest, &options).expect(rest);
            let tls = tls_options(&mut kind, scheme).expect("TLS");
            let days = if rest.contains("minDays") { 3 } else { 14 };
            assert_eq!(
                (tls.min_days, tls.pins.len(), tls.client_certificate_secret_ref.as_str()),
                (days, 1, "cert"),
                "{scheme}://{rest}"
            );
        }
    }

    #[test]
    fn mistakes_have_the_messages_of_resources() {
        for (scheme, rest, message) in [
            (
                "ping",
                "h?count=0",
                r#"icmp.count: "0" is out of range (expected a whole number from 1 to 1000)"#,
            ),
            ("ping", "h?cuont=1", r#"icmp.cuont: unknown key "cuont" (did you mean "count"?)"#),
            (
                "ping",
                "h?count=100&packetInterval=1s",
                "icmp.packetInterval: the last of 100 packets is sent after 1m39s, but the run \
                 ends after 5s (send fewer packets, send them faster, or set a longer timeout)",
            ),
            (
                "dns",
                "server",
                "\"dns://server\" has no name to query: \
                 expected dns://server/name?type=A, or dns:///name",
            ),
            (
                "dns",
                "s/n?type=NOPE",
                "dns.type: invalid record type \"NOPE\": \
                 expected a name such as A, AAAA, TXT, HTTPS, or a number",
            ),
            (
                "udp",
                "h:1?sendHex=0",
                "udp.sendHex: \"0\" is not hexadecimal \
                 (expected pairs of 0-9, a-f, for example 00ff)",
            ),
            (
                "tcp",
                "h:1?expectHex=0x0a",
                "tcp.expectHex: \"0x0a\" is not hexadecimal \
                 (expected pairs of 0-9, a-f, for example 00ff)",
            ),
            ("ping", "?count=1", r#""ping://?count=1" has no target"#),
        ] {
            assert_eq!(
                parse_target(scheme, rest).map(|_| ()),
                Err(message.to_owned()),
                "{scheme}://{rest}"
            );
        }
    }

    #[test]
    fn percent_encoding_is_decoded() {
        for (text, decoded) in [
            ("a%20b", "a b"),
            ("%", "%"),
            ("%2", "%2"),
            ("%zz", "%zz"),
            ("%C3%A9", "é"),
            ("100%25", "100%"),
        ] {
            let url = TargetUrl::parse(&format!("udp://h:1?send={text}")).expect(text);
            assert_eq!(url.options[0].1, decoded);
        }
    }
}
