//! Draws badges: small images with the state or the uptime of a service, for other sites.

use maud::html;
use probity_proto::text::shorten;

use super::model::{PublicStatus, Service, ServiceState};
use crate::ui::words::{percent, text};

const LABEL_CHARS_MAX: usize = 40;
const GREY: &str = "#66717a";

/// Returns the path and the SVG of each badge. The paths are not percent-encoded.
pub fn badges(status: &PublicStatus) -> Vec<(String, String)> {
    // A badge has no room to say how old it is.
    let of_state = |label: &str, state| {
        let state = if status.is_live { state } else { ServiceState::Unknown };
        badge(label, state.words(), colour(state))
    };
    let worst = status.services.iter().map(state_of).max().unwrap_or_default();
    let mut all = vec![("/badge.svg".to_owned(), of_state(&status.title, worst))];
    for service in &status.services {
        let name = &service.name;
        all.push((format!("/badges/{name}/status.svg"), of_state(name, state_of(service))));
        if status.shows_uptime {
            let words = service
                .uptime
                .map_or("No data yet".to_owned(), |share| format!("{} uptime", percent(share)));
            all.push((format!("/badges/{name}/uptime.svg"), badge(name, &words, GREY)));
        }
    }
    all
}

/// A badge cannot name regions. One that fell silent while it failed has not recovered.
fn state_of(service: &Service) -> ServiceState {
    if service.state == ServiceState::Working && service.regions_without_data.is_some() {
        return ServiceState::Unknown;
    }
    service.state
}

fn colour(state: ServiceState) -> &'static str {
    match state {
        ServiceState::Working => "#2c7d70",
        ServiceState::Maintenance => "#2f6695",
        ServiceState::Unknown => GREY,
        ServiceState::Partly => "#845000",
        ServiceState::Down => "#a81c0c",
    }
}

/// Estimates the pixels of a text. The reader's font is not known, so `textLength` makes it fit.
fn width(words: &str) -> usize {
    let of = |c| match c {
        'f' | 'i' | 'j' | 'l' | 'r' | 't' | 'I' | ' ' | '\u{a0}' | '.' | ',' => 4,
        'm' | 'w' | 'M' | 'W' | '%' | '\u{2e80}'.. => 11,
        _ => 7,
    };
    words.chars().map(of).sum()
}

fn badge(label: &str, words: &str, colour: &str) -> String {
    const PADDING: usize = 6;
    let label = shorten(&text(label), LABEL_CHARS_MAX);
    let left = width(&label) + 2 * PADDING;
    let image = html! {
        svg xmlns="http://www.w3.org/2000/svg" width=(left + width(words) + 2 * PADDING) height="20"
            role="img" font-family="Verdana, sans-serif" font-size="11" {
            title { (label) ": " (words) }
            @for (x, part, fill) in [(0, label.as_str(), "#2b3237"), (left, words, colour)] {
                rect x=(x) width=(width(part) + 2 * PADDING) height="20" fill=(fill) {}
                text x=(x + PADDING) y="14" fill="#fff" textLength=(width(part))
                    lengthAdjust="spacingAndGlyphs" { (part) }
            }
        }
    };
    image.into_string()
}
