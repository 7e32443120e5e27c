//! Decides which files a repeated `add` may replace.
//!
//! If a target fails or denies access, `add` advises flags such as `--cacert`. So that the advice
//! works, the file gets a checksum, and stays replaceable until the user edits it.

use data_encoding::HEXLOWER;
use probity_resources::proposal::{Options, Subject, propose};

use super::folder::Known;

/// Inserts the checksum as the second line.
pub(super) fn mark(yaml: &str) -> String {
    let sum = HEXLOWER.encode(&probity_rpc::enrol::secret_hash(yaml)[..4]);
    let line =
        format!("\n# Until you edit it, `probity add` with other flags replaces it ({sum}).\n");
    yaml.replacen('\n', &line, 1)
}

pub(super) fn is_marked(text: &str) -> bool {
    let parts = Vec::from_iter(text.splitn(3, '\n'));
    matches!(parts[..], [first, _, rest] if mark(&format!("{first}\n{rest}")) == text)
}

/// Whether a file is still the plain probe that `add` writes for a target that fails.
pub(super) fn is_plain(known: &Known, subject: &Subject, options: &Options) -> bool {
    let resources = |text: &str| text.split_once("\napiVersion:").map(|(_, rest)| rest.to_owned());
    let text = known.text();
    Subject::parse(subject.url()).is_ok_and(|mut verified| {
        ["", subject.title()].into_iter().any(|title| {
            verified.set_title(title);
            resources(&text) == resources(&propose(&verified, &[], options).yaml)
        })
    })
}
