//! Tests the archive with real files, and with entries that Probity never writes.

use std::io::Write;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::PathBuf;

use age::secrecy::ExposeSecret;
use tar::EntryType;

use super::contents::{Contents, Selection, layout};
use super::error::ArchiveError;
use super::reading::{check, unpack};
use super::writing::{Archive, encryptor, header};
use crate::backups::file::tests::small;

struct Host {
    dir: tempfile::TempDir,
    contents: Contents,
}

impl Host {
    fn new() -> Host {
        let dir = tempfile::tempdir().expect("a directory");
        let mut host = Host { dir, contents: Contents::default() };
        let key = age::pq::Identity::generate();
        host.write("key", key.to_string().expose_secret());
        host.contents.encrypt_to = vec![key.to_public().to_string()];
        host.contents.include(&host.at("secrets"), layout::SECRETS, Selection::All);
        host.contents.include(&host.at("files"), layout::RESOURCES, Selection::Resources);
        host
    }

    fn at(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        std::fs::create_dir_all(self.at(name).parent().expect("a parent")).expect("a directory");
        std::fs::write(self.at(name), content).expect("a file");
    }

    fn back_up(&self) {
        let mut archive = Archive::create(&self.at("backup"), &self.contents).expect("created");
        small().into_iter().for_each(|part| archive.state.add_part(part).expect("a valid part"));
        archive.finish().expect("written");
    }

    fn unpack(&self) -> Result<(), ArchiveError> {
        let _ = std::fs::remove_dir_all(self.at("new"));
        unpack(&self.at("backup"), &self.at("key"), &self.at("new")).map(drop)
    }

    /// Writes a backup with one entry, without the checks of the tar library.
    fn write_entry(&self, name: &str, kind: EntryType, size: u64, content: &[u8]) {
        let mut head = header(kind, size);
        head.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        head.set_cksum();
        let encryptor = encryptor(&self.contents.encrypt_to).expect("a valid key");
        let mut stream = encryptor.wrap_output(Vec::new()).expect("a stream");
        stream.write_all(head.as_bytes()).expect("written");
        stream.write_all(content).expect("written");
        self.write("backup", stream.finish().expect("finished"));
    }
}

#[test]
fn linked_secrets_become_private_files() {
    let host = Host::new();
    let long = "n".repeat(200);
    host.write("secrets/..v1/pager", "hunter2");
    for (link, target) in [("a", "..v1/pager"), (long.as_str(), "a"), ("loop", "."), ("b", "no")] {
        symlink(target, host.at("secrets").join(link)).expect("a link");
    }
    host.back_up();

    host.unpack().expect("unpacked");

    let secrets = host.at("new").join(layout::SECRETS);
    assert_eq!(std::fs::read_dir(&secrets).expect("a directory").count(), 2);
    for path in [secrets.join("a"), secrets.join(long)] {
        assert_eq!(std::fs::read_to_string(&path).expect("a file"), "hunter2");
        assert_eq!(path.symlink_metadata().expect("a file").permissions().mode() & 0o777, 0o600);
    }
}

#[test]
fn each_resource_file_is_included_once_and_no_file_of_other_tools() {
    let host = Host::new();
    host.write("files/a.yaml", "apiVersion: probity/v1");
    host.write("files/.team/b.yml", "apiVersion: probity/v1");
    host.write("files/.github/ci.yml", "on: push");
    host.write("files/notes.txt", "");
    symlink("a.yaml", host.at("files/twice.yaml")).expect("a link");

    let files = host.contents.read().expect("read");

    let names = Vec::from_iter(files.entries.into_iter().map(|(name, _)| name));
    let expected = ["manifest.json", "monitoring", "monitoring/.team/b.yml", "monitoring/a.yaml"];
    assert_eq!(names, expected.map(PathBuf::from));
}

#[test]
fn truncated_or_changed_backup_is_rejected() {
    let host = Host::new();
    host.write("secrets/large", vec![7_u8; 150_000]);
    host.back_up();
    check(&host.at("backup"), &host.at("key")).expect("intact");
    let whole = std::fs::read(host.at("backup")).expect("a file");

    for at in [5, 30_000, 100_000, whole.len() - 1] {
        let mut changed = whole.clone();
        changed[at] ^= 1;
        for bytes in [&whole[..at], &changed[..]] {
            host.write("backup", bytes);

            let result = host.unpack();

            assert!(matches!(result, Err(ArchiveError::Damaged(_))), "byte {at}: {result:?}");
            assert!(check(&host.at("backup"), &host.at("key")).is_err(), "byte {at}");
        }
    }
}

#[test]
fn entries_outside_the_layout_or_the_limits_are_rejected() {
    let host = Host::new();
    let outside = host.at("outside").display().to_string();
    for (name, kind, size, why) in [
        ("monitoring/../../outside", EntryType::Regular, 0, "unexpected entry"),
        (outside.as_str(), EntryType::Regular, 0, "unexpected entry"),
        (".profile", EntryType::Regular, 0, "unexpected entry"),
        ("monitoring/a", EntryType::Symlink, 0, "unexpected entry"),
        ("monitoring/a", EntryType::Link, 0, "unexpected entry"),
        ("monitoring/a", EntryType::Fifo, 0, "unexpected entry"),
        ("monitoring/a", EntryType::Regular, 1 << 30, "exceeds the limits"),
        ("state.backup", EntryType::Regular, 1 << 40, "exceeds the limits"),
        ("long", EntryType::GNULongName, 1 << 30, "a header is too long"),
    ] {
        host.write_entry(name, kind, size, "a".repeat(70_000).as_bytes());

        let error = host.unpack().expect_err(name).to_string();

        assert!(error.contains(why), "{name}: {error}");
        assert!(!host.at("outside").exists() && !host.at("new").exists(), "{name}");
    }
}

#[test]
fn newer_format_asks_for_a_newer_release() {
    let host = Host::new();
    host.write_entry(layout::MANIFEST, EntryType::Regular, 12, br#"{"format":2}"#);

    let result = host.unpack();

    assert!(matches!(result, Err(ArchiveError::Newer(2))), "{result:?}");
}

#[test]
fn incomplete_state_leaves_no_file() {
    let host = Host::new();
    let archive = Archive::create(&host.at("backup"), &host.contents).expect("created");

    assert!(archive.finish().is_err());

    assert_eq!(std::fs::read_dir(&host.dir).expect("a directory").count(), 1, "only the key");
}
