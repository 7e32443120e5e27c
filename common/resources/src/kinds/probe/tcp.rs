//! Defines `tcp:` of a probe.

use probity_proto::v1::tcp_step::Step;
use probity_proto::v1::*;

use super::assertion::demanded;
use super::fields::{
    STEPS_MAX, hex_bytes, hex_pattern, target_or, uncaptured_expectations, undefined_captures,
};
use super::tls;
use crate::credentials::or_secret;
use crate::define::*;

fields! {
    pub(super) struct TcpFields {
        /// host:port.
        address: String = target_or("example.com:25"),
        /// TLS options. If present, even empty, the connection uses TLS.
        tls: Option<TlsOptions> = tls::options(),
        /// Start in plain text, and switch to TLS with this protocol.
        starttls: String = word(tls::STARTTLS),
        /// Text to send after connecting.
        send: String = or_secret(text()),
        /// Bytes to send, as hexadecimal digits. An alternative to send.
        send_hex: Option<Vec<u8>> = hex_bytes(),
        /// Regular expression that the received data must match.
        expect: String = demanded(pattern()),
        /// Bytes that the received data must contain, as hexadecimal digits. An alternative to
        /// expect.
        expect_hex: Option<String> = hex_pattern(),
        /// Steps instead of send and expect. Later steps can use named groups of expect as
        /// $(captures.NAME).
        dialogue: Vec<StepFields> = list_of(0..=STEPS_MAX, "steps", object(as_written)),
        /// A dialogue line by line, instead of send and expect.
        lines: Vec<LineStep> = list_of(0..=STEPS_MAX, "steps", object(line)),
    }
    rules [
        Rule::excludes("sendHex", &["send"]),
        Rule::excludes("expectHex", &["expect"]),
        Rule::excludes("lines", &["send", "sendHex", "expect", "expectHex", "dialogue"])
            .counting(Counts::Filled),
        Rule::excludes("dialogue", &["send", "sendHex", "expect", "expectHex"])
            .counting(Counts::Filled)
            .hint("put them into the dialogue"),
    ]
}

pub(super) fn tcp(f: TcpFields, errors: &mut ValidationErrors) -> TcpCheck {
    let starts_later =
        f.dialogue.iter().any(|step| step.start_tls) || f.lines.iter().any(|line| line.start_tls);
    if !f.starttls.is_empty() && starts_later {
        let message = "both starttls and a startTls step are given";
        f.here.reject(errors, "starttls", message, "keep one");
    }
    TcpCheck {
        address: f.address,
        tls: f.tls.map(Box::new),
        send: f.send_hex.unwrap_or(f.send.into_bytes()),
        expect: f.expect_hex.unwrap_or(f.expect),
        starttls: f.starttls,
        dialogue: dialogue(f.dialogue, errors),
        lines: f.lines,
    }
}

fields! {
    struct StepFields {
        /// Text to send.
        send: Option<String> = or_secret(text()),
        /// Bytes to send, as hexadecimal digits.
        send_hex: Option<Vec<u8>> = hex_bytes(),
        /// Regular expression that the received data must match.
        expect: Option<String> = demanded(pattern()),
        /// Bytes that the received data must contain, as hexadecimal digits.
        expect_hex: Option<String> = hex_pattern(),
        /// Continue with TLS.
        start_tls: bool = flag(),
    }
    rules [Rule::one_of("step", &["send", "sendHex", "expect", "expectHex", "startTls: true"])]
}

fn dialogue(steps: Vec<StepFields>, errors: &mut ValidationErrors) -> Vec<TcpStep> {
    // A match also consumes the rest of its line, and binary data has no lines.
    for (before, step) in steps.iter().zip(steps.iter().skip(1)) {
        if before.expect_hex.is_some() && (step.expect.is_some() || step.expect_hex.is_some()) {
            let message = "the next step expects more of the same response";
            before.here.reject(errors, "expectHex", message, "expect all bytes in one step");
        }
    }
    let mut captured: Vec<String> = Vec::new();
    let lower = |f: StepFields| {
        let step = if let Some(text) = f.send {
            undefined_captures(&f.here.at(), &text, &captured, errors);
            Step::Send(text.into_bytes())
        } else if let Some(pattern) = f.expect {
            uncaptured_expectations(&f.here.at(), &captured, errors);
            captured.extend_from_slice(errors.patterns.group_names(&pattern));
            Step::Expect(pattern)
        } else if let Some(bytes) = f.send_hex {
            Step::Send(bytes)
        } else if let Some(pattern) = f.expect_hex {
            Step::Expect(pattern)
        } else {
            Step::StartTls(f.start_tls)
        };
        TcpStep { step: Some(step) }
    };
    steps.into_iter().map(lower).collect()
}

fields! {
    struct LineFields {
        /// Lines are skipped until one matches this regular expression.
        expect: String = demanded(pattern()),
        /// Text that is then sent with a line feed. It may contain groups of the matched line as
        /// ${1} or ${name}.
        send: String = or_secret(text()),
        /// Then continue with TLS.
        start_tls: bool = flag(),
    }
    rules [Rule::any_of(&["expect", "send", "startTls: true"], "an empty step")]
}

fn line(f: LineFields, _: &mut ValidationErrors) -> LineStep {
    LineStep { expect: f.expect, send: f.send, start_tls: f.start_tls, ..LineStep::default() }
}
