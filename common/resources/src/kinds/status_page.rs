//! Defines the resource kind `StatusPage`.
//!
//! The time zone stays text, and the coordinators check it, because this crate reads no files.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::v1::*;

use crate::define::*;
use crate::urls::http_url;

/// Maximum number of probes in all services of a status page together. The limit exists because
/// rendering the page reads 90 days of history for each probe.
pub const STATUS_PAGE_PROBES_MAX: usize = 100;
/// Maximum number of origins in a list. Those for frames go into a header of each answer.
pub const STATUS_PAGE_ORIGINS_MAX: usize = 20;
/// Limit for the bytes of a title, a name or a headline.
const LINE_BYTES_MAX: usize = 253;
/// Each reader of the page loads its logo's URL once a minute.
const LOGO_BYTES_MAX: usize = 32 << 10;

fields! {
    struct StatusPageFields {
        /// Title of the page, such as the name of your site or product.
        title: String = parsed(line, "Example Shop").required(),
        /// URL to which the title links.
        home_url: String = parsed(http_url, "https://shop.example.com"),
        /// Image beside the title: an `https://` URL, or a `data:image/` URL of up to 32 KiB.
        logo: String =
            parsed(|text| Ok(logo_url(text)?), "https://shop.example.com/logo.svg"),
        /// Colour of the band at the top, such as '#0a66c2'. States keep their own colours.
        color: String = parsed(|text| Ok(web_color(text)?), "#0a66c2"),
        /// Time zone of the page, such as Europe/Berlin.
        time_zone: String = text().or("UTC"),
        /// Public names of zones, as ZONE: NAME. The page does not name other zones.
        regions: BTreeMap<String, String> = text_map(),
        /// Shows the uptime of each service in the last 90 days, as a percentage.
        show_uptime: bool = flag().or("false"),
        /// Sites that may show the page in a frame, such as `https://shop.example.com`, or '*'.
        frame_origins: Vec<String> = origins(),
        /// Sites whose scripts may read the page and its JSON (CORS), or '*'.
        cors_origins: Vec<String> = origins(),
        /// Services on the page, in this order.
        services: Vec<PublicService> =
            list_of(1..=STATUS_PAGE_PROBES_MAX, "services", object(service)).required(),
    }
}

fields! {
    struct ServiceFields {
        /// Name by which users know the service.
        name: String = parsed(line, "Checkout").required(),
        /// Probes that must be up. They are in the namespace of the page.
        probes: Vec<String> = list_of(1..=STATUS_PAGE_PROBES_MAX, "probes", name()).required(),
        /// The key of one target of these probes, if the service consists of only that target.
        target: String = text_like("store-17"),
        /// Heading above the service. Services with the same section are grouped.
        section: String = parsed(line, "Shopping"),
        /// Headline of the page while only this service is down.
        when_down: String = parsed(line, "You cannot pay at the moment."),
    }
}

/// The `spec` of a status page.
pub(crate) fn spec() -> Type<StatusPageSpec> {
    object(status_page)
}

fn status_page(f: StatusPageFields, errors: &mut ValidationErrors) -> StatusPageSpec {
    let probes: usize = f.services.iter().map(|service| service.probes.len()).sum();
    if probes > STATUS_PAGE_PROBES_MAX {
        let message =
            format!("the services have {probes} probes: expected at most {STATUS_PAGE_PROBES_MAX}");
        f.here.reject(errors, "services", message, "");
    }
    let mut names = BTreeSet::new();
    let mut named = f.services.iter().map(|service| &service.name).filter(|name| !name.is_empty());
    if let Some(name) = named.find(|name| !names.insert(*name)) {
        let hint = "list the probes of both in one service";
        f.here.reject(errors, "services", format!("two services are named {name:?}"), hint);
    }
    let StatusPageFields { title, home_url, time_zone, regions, show_uptime, services, .. } = f;
    StatusPageSpec {
        title,
        home_url,
        time_zone,
        regions,
        services,
        show_uptime,
        frame_origins: f.frame_origins,
        cors_origins: f.cors_origins,
        logo: f.logo,
        color: f.color,
    }
}

fn service(f: ServiceFields, _: &mut ValidationErrors) -> PublicService {
    PublicService {
        name: f.name,
        probes: f.probes,
        when_down: f.when_down,
        section: f.section,
        target: f.target,
    }
}

fn origins() -> Type<Vec<String>> {
    list_of(0..=STATUS_PAGE_ORIGINS_MAX, "origins", parsed(web_origin, "https://shop.example.com"))
}

/// Reads `*`, or the origin of a site. Returns it as browsers send it, which is safe in a header.
pub fn web_origin(text: &str) -> Result<String, String> {
    if text == "*" {
        return Ok(text.to_owned());
    }
    if let Ok(url) = url::Url::parse(&line(text)?)
        && matches!(url.scheme(), "http" | "https")
        && let origin = url.origin().ascii_serialization()
        && url.as_str().strip_suffix('/') == Some(&origin)
        && origin.chars().all(|c| c.is_ascii_alphanumeric() || ":/.-[]".contains(c))
    {
        return Ok(origin);
    }
    Err(format!("invalid origin {text:?}: expected https://HOST[:PORT] without a path, or '*'"))
}

/// Reads the address of a logo. Its origin, if it has one, is safe in a header.
pub fn logo_url(text: &str) -> Result<String, &'static str> {
    if text.len() > LOGO_BYTES_MAX {
        return Err("the logo is too large: expected at most 32 KiB, or an https:// URL");
    }
    let is_usable = |url: &url::Url| match url.scheme() {
        "data" => url.path().starts_with("image/") && url.path().contains(','),
        "https" => {
            !url.authority().contains('@')
                && web_origin(&url.origin().ascii_serialization()).is_ok()
        }
        _ => false,
    };
    url::Url::parse(text)
        .ok()
        .filter(is_usable)
        .map(String::from)
        .ok_or("invalid logo: expected https://HOST/PATH, or data:image/png;base64,DATA")
}

/// Reads a colour such as `#0a66c2` or `#06c`.
pub fn web_color(text: &str) -> Result<String, &'static str> {
    let digits = text.strip_prefix('#').unwrap_or_default();
    if matches!(digits.len(), 3 | 6) && digits.chars().all(|c| c.is_ascii_hexdigit()) {
        return Ok(text.to_ascii_lowercase());
    }
    Err("invalid colour: expected for example '#0a66c2', in quotes")
}

fn line(text: &str) -> Result<String, String> {
    match text.len() {
        1..=LINE_BYTES_MAX => Ok(text.to_owned()),
        bytes => Err(format!("the text has {bytes} bytes: expected 1 to {LINE_BYTES_MAX}")),
    }
}
