//! Defines the fields of a receiver that sends e-mail.

use email_address::{EmailAddress, Options};
use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::*;

use super::message_budget::budget;
use crate::credentials::{basic, secret};
use crate::define::*;
use crate::urls::http_url;

/// Limit for the length of an e-mail address (RFC 5321).
const ADDRESS_BYTES_MAX: usize = 254;
const EMAIL_TLS: &[(&str, EmailTls)] =
    &[("starttls", EmailTls::Starttls), ("implicit", EmailTls::Implicit), ("none", EmailTls::None)];

fields! {
    struct EmailFields {
        /// The mail server, as HOST:PORT. The default port is 587 with starttls, 465 with implicit,
        /// and 25 with none.
        server: Option<(String, Option<u16>)> =
            parsed(mail_server, "smtp.example.com:587").required(),
        /// The sender, as ADDRESS or NAME <ADDRESS>.
        from: String = string(mailbox, "probity@example.com").required(),
        // For more recipients, use a mailing list.
        /// The recipients.
        to: Vec<String> =
            list_of(1..=50, "addresses", string(mailbox, "oncall@example.com")).required(),
        /// The account on the mail server.
        auth: Option<EmailAuthFields> = object(|f: EmailAuthFields, _| f),
        /// How the connection is encrypted. If the server does not support the chosen encryption,
        /// no message is sent.
        tls: EmailTls = words(EMAIL_TLS).or("starttls"),
        /// Allow tls: none for a mail server on another host.
        allow_plain_text: bool = flag().or("false"),
        /// Certificate authorities in PEM, in addition to those of the host.
        ca: String = secret(),
        /// Give all mails about one alert the same subject. Gmail needs this for a thread.
        same_subject: bool = flag().or("false"),
        /// Limits the mails. By default, 60 per 15m.
        budget: Option<MessageBudget> = budget(),
    }
}

fields! {
    struct EmailAuthFields {
        /// The user's name and password.
        basic: Option<BasicAuth> = basic(),
        /// A login with an OAuth 2 token (XOAUTH2), as Microsoft 365 and Gmail expect.
        oauth2: Option<EmailOAuth2> = object(oauth2),
    }
    rules [Rule::excludes("basic", &["oauth2"]).at("oauth2")]
}

fields! {
    struct OAuth2Fields {
        /// The mailbox that sends.
        username: String = text().required(),
        /// The URL that issues the tokens.
        token_url: String = string(http_url, "https://login.example.com/token").required(),
        /// The client's id.
        client_id: String = text().required(),
        /// The client's secret.
        client_secret: String = secret().required(),
        /// The scopes to request.
        scopes: Vec<String> = list(text()),
        /// A user's refresh token. Without it, the client asks for a token in its own name.
        refresh_token: String = secret(),
    }
}

fn oauth2(f: OAuth2Fields, _: &mut ValidationErrors) -> EmailOAuth2 {
    EmailOAuth2 {
        username: f.username,
        token_url: f.token_url,
        client_id: f.client_id,
        client_secret_ref: f.client_secret,
        scopes: f.scopes,
        refresh_token_secret_ref: f.refresh_token,
    }
}

pub(crate) fn spec() -> Type<Receiver> {
    object(email)
}

fn email(f: EmailFields, errors: &mut ValidationErrors) -> Receiver {
    if f.tls == EmailTls::None {
        f.here.warn_unused(errors, &["ca"], "with tls: none");
        if !f.allow_plain_text && f.server.as_ref().is_some_and(|(host, _)| !is_loopback(host)) {
            let message = "without TLS, anyone on the path to the mail server can read the alerts";
            let hint = "use starttls or implicit, or add allowPlainText: true";
            f.here.reject(errors, "tls", message, hint);
        }
    }
    let (host, port) = f.server.unwrap_or_default();
    let (auth, oauth2) = f.auth.map(|auth| (auth.basic, auth.oauth2)).unwrap_or_default();
    Receiver::Email(EmailReceiver {
        server: format!("{host}:{}", port.unwrap_or(default_port(f.tls))),
        from: f.from,
        to: f.to,
        auth,
        oauth2,
        same_subject: f.same_subject,
        budget: f.budget,
        tls: f.tls.into(),
        ca_secret_ref: f.ca,
    })
}

/// Reads HOST or HOST:PORT.
fn mail_server(text: &str) -> Result<(String, Option<u16>), String> {
    let (host, port) = match text.rsplit_once(':') {
        // An IPv6 address without a port ends with a bracket.
        Some((host, port)) if !text.ends_with(']') => (host, Some(port.parse().unwrap_or(0))),
        Some(_) | None => (text, None),
    };
    let is_name = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
    let address = host.strip_circumfix('[', ']');
    let is_host = match address {
        Some(address) => address.parse::<std::net::Ipv6Addr>().is_ok(),
        None => !host.is_empty() && host.chars().all(is_name),
    };
    if !is_host || port == Some(0) {
        return Err(format!("invalid mail server {text:?}: expected HOST:PORT"));
    }
    Ok((host.to_owned(), port))
}

fn default_port(tls: EmailTls) -> u16 {
    match tls {
        EmailTls::Starttls => 587,
        EmailTls::Implicit => 465,
        EmailTls::None => 25,
    }
}

fn is_loopback(host: &str) -> bool {
    let address = host.trim_matches(['[', ']']).parse::<std::net::IpAddr>();
    host == "localhost" || address.is_ok_and(|address| address.is_loopback())
}

/// Checks a mailbox: an address, or a name with an address in angle brackets.
fn mailbox(text: &str) -> Result<String, String> {
    let text = text.trim();
    let address = match text.strip_suffix('>').and_then(|text| text.rsplit_once('<')) {
        Some((_, address)) => address,
        None => text,
    };
    // Not every mail server supports quotes, domain literals and other scripts.
    let options = Options::default().without_domain_literal().without_display_text();
    let is_valid = address.is_ascii()
        && !address.contains('"')
        && EmailAddress::parse_with_options(address, options).is_ok();
    if !is_valid || address.len() > ADDRESS_BYTES_MAX || text.contains(char::is_control) {
        return Err(format!(
            "invalid address {text:?}: expected for example oncall@example.com or On Call \
             <oncall@example.com>"
        ));
    }
    Ok(text.to_owned())
}
