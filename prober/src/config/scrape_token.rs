//! The token with which scrapers read the metrics of a prober. A prober cannot check the tokens of
//! the cluster, so it has one of its own (`httpToken` in `prober.yaml`).

use std::path::PathBuf;

use probity_error::{Context, Error};

/// Minimum length of the token. A shorter one could be guessed.
const TOKEN_CHARS_MIN: usize = 16;
/// Limit for the size of the file. No HTTP header can be this long.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The token that scrapers send. It is a secret of this host, and is read again for each request,
/// so that it can be replaced.
#[derive(Debug, Clone)]
pub(crate) struct ScrapeToken(PathBuf);

impl ScrapeToken {
    pub(crate) fn new(file: PathBuf) -> ScrapeToken {
        ScrapeToken(file)
    }

    /// Reads the token. The error never contains it.
    pub(crate) fn read(&self) -> Result<String, Error> {
        let text = probity_input::text::read_file(&self.0, FILE_BYTES_MAX)
            .context(format_args!("cannot read {}", self.0.display()))?;
        let token = text.trim().to_owned();
        if token.len() < TOKEN_CHARS_MIN {
            return Err(format!(
                "{} has {} characters, want at least {TOKEN_CHARS_MIN} (`openssl rand -hex 32` \
                 makes a token)",
                self.0.display(),
                token.len()
            )
            .into());
        }
        Ok(token)
    }
}
