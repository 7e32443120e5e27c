//! Complete backups: the state, with the keys, secrets, settings and resource files of one server.
//!
//! The file is a tar archive that is encrypted with age, so standard tools open it. The server has
//! only public keys, and no API serves these files. The archive has one fixed layout, wherever the
//! files were on the old host, so a restore never writes outside its directory.

mod contents;
mod error;
mod reading;
#[cfg(test)]
mod tests;
mod writing;

pub use contents::{Contents, Manifest, Selection, ServerKind, layout};
pub use error::ArchiveError;
pub use reading::{check, is_encrypted, unpack};
pub use writing::Archive;
pub(crate) use writing::encryptor;
