//! The twenty sites and the job, and sets of them.

use std::fmt;

use crate::rng::Rng;

/// The sites, and then the job.
pub(super) const NAMES: [&str; 21] = [
    "shop", "blog", "docs", "api", "cart", "search", "login", "mail", "wiki", "forum", "cdn",
    "news", "help", "maps", "chat", "video", "files", "admin", "pay", "store", "backup",
];
pub(super) const SITES: usize = 20;
pub(super) const JOB: usize = SITES;
/// In a fleet with zones, the sites from this one on answer only the first zone.
pub(super) const FIRST_PRIVATE: usize = 17;

/// A set of sites, which can include the job.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Sites(u32);

impl Sites {
    pub(super) const ALL: Sites = Sites((1 << SITES) - 1);
    pub(super) const PUBLIC: Sites = Sites((1 << FIRST_PRIVATE) - 1);

    pub(super) fn one(site: usize) -> Sites {
        Sites(1 << site)
    }

    pub(super) fn has(self, site: usize) -> bool {
        self.overlaps(Sites::one(site))
    }

    pub(super) fn overlaps(self, other: Sites) -> bool {
        self.0 & other.0 != 0
    }

    pub(super) fn with(self, other: Sites) -> Sites {
        Sites(self.0 | other.0)
    }

    pub(super) fn is_empty(self) -> bool {
        self.0 == 0
    }

    pub(super) fn iter(self) -> impl Iterator<Item = usize> {
        (0..NAMES.len()).filter(move |site| self.has(*site))
    }

    /// The sites whose name is a word of `text`, as in `localhost-shop-availability`.
    pub(super) fn named_in(text: &str) -> Sites {
        let words = text.split(|c: char| !c.is_ascii_alphabetic());
        let sites = words.filter_map(|word| NAMES.iter().position(|name| *name == word));
        sites.map(Sites::one).fold(Sites::default(), Sites::with)
    }

    /// Draws `count` of these sites.
    pub(super) fn draw(self, rng: &mut Rng, count: u64) -> Sites {
        let mut sites = Sites::default();
        while u64::from(sites.0.count_ones()) < count {
            sites.0 |= self.0 & (1 << rng.below(SITES as u64));
        }
        sites
    }
}

impl fmt::Debug for Sites {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == Sites::ALL {
            return f.write_str("all sites");
        }
        write!(f, "[{}]", self.iter().map(|site| NAMES[site]).collect::<Vec<_>>().join(" "))
    }
}
