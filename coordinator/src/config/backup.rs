//! Finds the files that a coordinator's settings name, for a complete backup. `up` adds its own.

use serde_json::json;

use super::CoordinatorConfig;
use crate::backups::complete::{Contents, Selection, ServerKind, layout};
use crate::http_tls::HttpTls;

impl CoordinatorConfig {
    /// What a complete backup of this server contains, besides the state.
    pub fn backup_contents(&self) -> Contents {
        if let Some(contents) = &self.up_contents {
            return contents.clone();
        }
        let mut contents = Contents::default();
        contents.encrypt_to.clone_from(&self.backup_keys);
        let manifest = &mut contents.manifest;
        manifest.server = ServerKind::Coordinator;
        manifest.settings = self.written.as_object().cloned().unwrap_or_default();
        manifest.settings.retain(|_, value| !value.is_null());
        manifest.settings.extend([
            ("cluster".to_owned(), json!(self.cluster)),
            ("name".to_owned(), json!(self.name)),
            ("listen".to_owned(), json!({"http": self.http, "grpc": self.grpc})),
        ]);
        match &self.tls {
            Some(tls) => contents.include(&tls.dir, layout::TLS, Selection::All),
            None => contents.manifest.arguments.push("--insecure".to_owned()),
        }
        if let Some(dir) = &self.secrets_dir {
            contents.include(dir, layout::SECRETS, Selection::All);
        }
        if let Some(dir) = &self.targets_dir {
            contents.include(dir, layout::TARGETS, Selection::All);
        }
        if let HttpTls::Own(own) = &self.http_tls {
            contents.include(&own.cert_file, layout::HTTP_CERTIFICATE, Selection::All);
            contents.include(&own.key_file, layout::HTTP_KEY, Selection::All);
        }
        let tokens = Selection::Prefix("mail-token-".to_owned());
        contents.include(&self.data_dir, layout::MAIL_TOKENS, tokens);
        contents
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;

    #[test]
    fn backups_are_daily_unless_none_is_kept() {
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("coordinator.yaml");
        let required = "cluster: a\nname: c1\ndataDir: /data\n\
                        listen: {http: '127.0.0.1:7600', grpc: '127.0.0.1:7601'}\n";
        let daily = (PathBuf::from("/data/backups"), 86_400);
        for (setting, expected) in [("", Some(daily)), ("backups: {keep: 0}", None)] {
            std::fs::write(&file, format!("{required}{setting}")).expect("written");

            let config = CoordinatorConfig::load(&file, true).expect("valid");

            let found = config.backups.map(|backups| (backups.dir, backups.every.as_secs()));
            assert_eq!(found, expected, "{setting:?}");
        }
    }
}
