//! The search that a person enters on the dashboard's overview page. The search is stored in the
//! URL, so that it can be shared as a link.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// The bytes that a search's address encodes.
pub(crate) const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

/// How the probes are grouped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Grouping {
    /// Groups probes by namespace.
    #[default]
    Namespace,
    /// Groups probes by their label `service`. If a probe lacks that label, its label `app` is
    /// used.
    Service,
    /// Groups probes by their label `team`.
    Team,
    /// Groups probes by the zones of their probers.
    Zone,
}

impl Grouping {
    pub(crate) const ALL: [Grouping; 4] =
        [Grouping::Namespace, Grouping::Service, Grouping::Team, Grouping::Zone];

    /// Parses the value of `by` in a URL. An unknown value gives the default.
    pub fn parse(word: &str) -> Grouping {
        let found = Grouping::ALL.into_iter().find(|by| by.word() == word);
        found.unwrap_or_default()
    }

    pub(crate) fn word(self) -> &'static str {
        match self {
            Grouping::Namespace => "namespace",
            Grouping::Service => "service",
            Grouping::Team => "team",
            Grouping::Zone => "zone",
        }
    }

    pub(crate) fn group_name(self, name: &str) -> String {
        if name.is_empty() { format!("no {}", self.word()) } else { crate::ui::words::text(name) }
    }
}

/// The viewer's search on the overview.
#[derive(Debug, Clone, Default)]
pub struct Search {
    /// The words, as the person wrote them.
    pub words: String,
    /// How the probes are grouped.
    pub by: Grouping,
}

impl Search {
    /// The address at which the probes of one group are listed.
    pub(crate) fn path_of_group(&self, name: &str) -> String {
        let word = match self.by {
            Grouping::Namespace => format!("{name}/"),
            // The label can be `service` or `app`.
            Grouping::Service => format!("={name}"),
            Grouping::Team => format!("team={name}"),
            Grouping::Zone => {
                let words = format!("{} zone={name}", self.words);
                return Search { words, by: Grouping::Namespace }.path();
            }
        };
        let words = format!("{} {word}", self.words).trim().to_owned();
        Search { words, by: self.by }.path()
    }

    /// The address of the overview with this search.
    pub(crate) fn path(&self) -> String {
        let mut path = format!("/?by={}", self.by.word());
        if !self.words.is_empty() {
            path.push_str("&q=");
        }
        path.extend(utf8_percent_encode(&self.words, ENCODED));
        path
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_in_an_address_is_escaped() {
        let search = Search { words: "a&b=ü \"".to_owned(), by: Grouping::Team };
        assert_eq!(search.path(), "/?by=team&q=a%26b%3D%C3%BC%20%22");
        assert_eq!(Search::default().path(), "/?by=namespace");
    }
}
