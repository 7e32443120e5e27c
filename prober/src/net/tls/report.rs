//! Reports a server's certificates as facts of the run, even if they are not trusted. Then checks
//! what the probe requires of them: trust, pins, OCSP and remaining validity.

use probity_proto::certificates::{margin_s, most_urgent};
use probity_proto::units::format_duration;
use probity_proto::v1::{CertificateOwner, Reason, SeenCertificate, TlsOptions};

use crate::run::{Attempt, Failure};
use crate::tls::judge::{Seen, now_s};
use crate::tls::link::Link;
use crate::tls::ocsp;
use crate::tls::settings::Settings;

const DAY_S: i64 = 86_400;

/// A server whose certificates passed verification, or did not have to.
pub(super) struct Reported {
    pub(super) seen: Seen,
    stapled: ocsp::Stapled,
    has_default_days: bool,
}

impl Attempt<'_> {
    /// Adds the facts of a server's certificates. Fails if the certificates had to pass
    /// verification, and did not.
    pub(super) fn report_server(
        &mut self,
        seen: Seen,
        host: &str,
        options: &TlsOptions,
    ) -> Result<Reported, Failure> {
        if options.skip_verify {
            // Report that verification was skipped, and the error that it would have found.
            let found = match &seen.verified {
                Ok(_) => "skipped".to_owned(),
                Err(refusal) => format!("skipped: {}", refusal.message),
            };
            self.fact("tls.verification", found);
        }
        let examined = &*seen.examined;
        for (name, value) in examined.chain.facts() {
            self.fact(name, value);
        }
        self.note_chain(CertificateOwner::Server, host, examined.validities());
        if let Some(not_after_s) = examined.not_after_s() {
            self.fact("tls.server.chain.not_after", not_after_s.to_string());
            self.fact("tls.server.days_left", left_s(not_after_s).div_euclid(DAY_S).to_string());
        }
        self.oddities.extend(seen.oddities());
        let stapled = self.report_staple(&seen);
        match &seen.verified {
            Err(refusal) if !options.skip_verify => Err(refusal.failure()),
            _ => Ok(Reported { seen, stapled, has_default_days: self.has_default_days }),
        }
    }

    /// Notes the client certificate that a connection offers.
    pub(super) fn report_client(&mut self, settings: &Settings, options: &TlsOptions) {
        let Some(identity) = &settings.identity else { return };
        // Later ones can be leftovers of a bundle, which the server ignores.
        let own = identity.chain.first().map(|der| Link::read(der).validity());
        self.note_chain(CertificateOwner::Client, &options.client_certificate_secret_ref, own);
    }

    fn note_chain(
        &mut self,
        owner: CertificateOwner,
        source: &str,
        validities: impl IntoIterator<Item = (i64, i64)>,
    ) {
        let readable = validities.into_iter().filter(|(_, to_s)| *to_s != i64::MAX);
        let chain = Vec::from_iter(readable.map(|(from_s, to_s)| SeenCertificate {
            expires_s: to_s,
            lifetime_s: to_s.saturating_sub(from_s),
            owner: owner.into(),
            source: source.to_owned(),
        }));
        self.certificates.extend(most_urgent(&chain));
    }

    fn report_staple(&mut self, seen: &Seen) -> ocsp::Stapled {
        let stapled = ocsp::check_staple(&seen.ocsp, &seen.examined.sent, now_s());
        self.fact("tls.server.ocsp", stapled.status.label());
        if stapled.status != ocsp::Status::None {
            self.fact(
                "tls.server.ocsp_signature",
                stapled
                    .invalid_reason
                    .as_ref()
                    .map_or_else(|| "valid".to_owned(), |why| format!("invalid: {why}")),
            );
        }
        stapled
    }
}

/// The whole seconds until a time.
fn left_s(not_after_s: i64) -> i64 {
    not_after_s.saturating_sub(now_s() + 1)
}

impl Reported {
    /// Checks what the probe requires of a certificate in addition to trust.
    pub(super) fn check(&self, options: &TlsOptions) -> Result<(), Failure> {
        let examined = &self.seen.examined;
        if !options.pins.is_empty() && !options.pins.iter().any(|pin| examined.has_pin(pin)) {
            let own = examined.leaf.pin.as_deref().unwrap_or("?");
            let message = format!(
                "no public key in the chain matches a pin; the server's key is sha256/{own}"
            );
            return Err(Failure::new(Reason::TlsPinMismatch, message));
        }
        check_staple(&self.stapled, options.require_staple)?;
        if !self.has_default_days {
            return check_validity(examined.not_after_s(), DAY_S * i64::from(options.min_days));
        }
        examined.validities().into_iter().try_for_each(|(from_s, to_s)| {
            check_validity(Some(to_s), margin_s(to_s.saturating_sub(from_s)) / 60 * 60)
        })
    }
}

fn check_staple(stapled: &ocsp::Stapled, is_required: bool) -> Result<(), Failure> {
    let missing = |message: &str| Err(Failure::new(Reason::TlsNotStapled, message));
    match (stapled.status, &stapled.invalid_reason) {
        // The server itself sent the revocation, so it counts even with an invalid signature.
        (ocsp::Status::Revoked, _) => Err(Failure::new(
            Reason::TlsRevoked,
            "the stapled OCSP response says that the certificate is revoked",
        )),
        _ if !is_required => Ok(()),
        (ocsp::Status::None, _) => missing("the server did not staple an OCSP response"),
        (_, Some(error)) => missing(&format!("the stapled OCSP response is invalid: {error}")),
        (ocsp::Status::Unknown, _) => {
            missing("the status of the certificate in the stapled OCSP response is unknown")
        }
        (ocsp::Status::Good, None) => Ok(()),
    }
}

fn check_validity(not_after_s: Option<i64>, min_s: i64) -> Result<(), Failure> {
    let left_s = not_after_s.map_or(i64::MAX, left_s);
    if left_s.max(0) >= min_s {
        return Ok(());
    }
    let span = format_duration(left_s.unsigned_abs() / 60 * 60_000_000);
    let when =
        if left_s < 0 { format!("expired {span} ago") } else { format!("expires in {span}") };
    let min = format_duration(min_s.unsigned_abs() * 1_000_000);
    let message = format!("a certificate of the chain {when}, expected at least {min}");
    Err(Failure::new(Reason::TlsExpiresSoon, message))
}
