//! The flags of `probe` and `add` for TLS. Names and formats follow curl.

use std::path::{Path, PathBuf};

use clap::Args;
use probity_proto::v1::TlsOptions;
use probity_resources::{MIN_DAYS_MAX, STARTTLS, TLS_VERSIONS, pin};
use serde_json::{Value, json};

use super::credentials::{Credentials, Secrets};
use super::document::{given, used_flags};

const TLS: &str = "TLS";

#[derive(Debug, Clone, Args)]
pub(super) struct TlsArgs {
    /// Additional certificate authorities, in PEM
    #[arg(long, value_name = "FILE", help_heading = TLS)]
    cacert: Option<PathBuf>,
    /// Client certificate in PEM; the file may also contain the key
    #[arg(long, value_name = "FILE", help_heading = TLS)]
    cert: Option<PathBuf>,
    /// Client key in PEM, if --cert does not contain it
    #[arg(long, requires = "cert", value_name = "FILE", help_heading = TLS)]
    key: Option<PathBuf>,
    /// Host name to send as SNI and to verify in the certificate, instead of the target's host
    #[arg(long, value_name = "NAME", help_heading = TLS)]
    server_name: Option<String>,
    /// Lowest TLS version to accept: 1.0 to 1.3 [default: 1.2]
    #[arg(long, value_parser = TLS_VERSIONS.to_vec(), value_name = "VERSION", help_heading = TLS)]
    tls_min: Option<String>,
    /// Highest TLS version to offer: 1.0 to 1.3
    #[arg(long, value_parser = TLS_VERSIONS.to_vec(), value_name = "VERSION", help_heading = TLS)]
    tls_max: Option<String>,
    /// Minimum remaining validity of every certificate in the chain, in days
    #[arg(
        long,
        value_parser = clap::value_parser!(u32).range(0..=i64::from(MIN_DAYS_MAX)),
        value_name = "DAYS",
        help_heading = TLS
    )]
    min_days: Option<u32>,
    /// Public key that the chain must contain, as sha256/BASE64; repeatable, one match is enough
    #[arg(long, value_parser = pin, value_name = "PIN", help_heading = TLS)]
    pin: Vec<String>,
    /// Require a valid stapled OCSP response
    #[arg(long, help_heading = TLS)]
    cert_status: bool,
    /// Use TLS for a tcp target
    #[arg(long, help_heading = TLS)]
    tls: bool,
    /// Switch to TLS with this protocol, for tcp and tls targets: smtp, imap, pop3, ftp, ldap or
    /// postgres
    #[arg(long, value_parser = starttls, value_name = "PROTOCOL", help_heading = TLS)]
    starttls: Option<String>,
}

fn starttls(text: &str) -> Result<String, String> {
    if STARTTLS.contains(&text) {
        Ok(text.to_owned())
    } else {
        Err(format!("expected one of {}", STARTTLS.join(", ")))
    }
}

/// Reads a certificate or a key that a flag names.
fn read_pem(path: &Path) -> Result<String, String> {
    const PEM_BYTES_MAX: u64 = 16 << 20;
    probity_input::text::read_file(path, PEM_BYTES_MAX)
        .map_err(|e| format!("cannot read {}: {e}", path.display()))
}

impl TlsArgs {
    /// Returns three values: the TLS options, a flag that turns on TLS for TCP targets, and the
    /// STARTTLS protocol. Also reads the client's certificate and key into `secrets`.
    pub(super) fn options(
        &self,
        secrets: &mut Secrets,
    ) -> Result<(TlsOptions, bool, String), String> {
        let mut secret = |path: &Option<PathBuf>, name: &str| -> Result<String, String> {
            let Some(path) = path else { return Ok(String::new()) };
            secrets.insert(name.to_owned(), read_pem(path)?);
            Ok(name.to_owned())
        };
        let lowest = self.tls_min.as_deref().unwrap_or("1.2");
        if let Some(max) = self.tls_max.as_deref().filter(|max| *max < lowest) {
            return Err(format!("--tls-max {max} is below --tls-min, {lowest}"));
        }
        let options = TlsOptions {
            server_name: self.server_name.clone().unwrap_or_default(),
            // `probe` and `add` each have their own -k.
            skip_verify: false,
            client_certificate_secret_ref: secret(&self.cert, "--cert")?,
            client_key_secret_ref: secret(&self.key, "--key")?,
            ca_pem: self.cacert.as_deref().map(read_pem).transpose()?.unwrap_or_default(),
            min_version: self.tls_min.clone().unwrap_or_default(),
            max_version: self.tls_max.clone().unwrap_or_default(),
            min_days: self.min_days.unwrap_or(0),
            pins: self.pin.clone(),
            require_staple: self.cert_status,
            old_versions: lowest < "1.2",
        };
        Ok((options, self.tls, self.starttls.clone().unwrap_or_default()))
    }

    /// The given flags that `probe` rejects for a target without TLS.
    pub(super) fn strict_flags(&self) -> Vec<&'static str> {
        used_flags(&[
            ("--cert", self.cert.is_some()),
            ("--key", self.key.is_some()),
            ("--min-days", self.min_days.is_some_and(|days| days > 0)),
            ("--pin", !self.pin.is_empty()),
            ("--cert-status", self.cert_status),
        ])
    }

    /// The fields under `tls`. `read` and `secrets` come from [`Self::options`], and have the
    /// contents of the files.
    pub(super) fn fields(
        &self,
        read: &TlsOptions,
        secrets: &Secrets,
        credentials: &mut Credentials<'_>,
    ) -> Value {
        let mut store = |purpose: &str, name: &str| {
            secrets.get(name).map(|pem| credentials.store(purpose, pem))
        };
        given(json!({
            "serverName": self.server_name,
            "ca": read.ca_pem,
            "clientCertificate": store("certificate", &read.client_certificate_secret_ref),
            "clientKey": store("key", &read.client_key_secret_ref),
            "minVersion": self.tls_min,
            "maxVersion": self.tls_max,
            "minDays": self.min_days,
            "pins": self.pin,
            "requireStaple": self.cert_status,
        }))
    }
}
