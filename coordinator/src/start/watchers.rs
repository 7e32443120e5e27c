//! Starts the tasks that tell people when the cluster itself cannot alert.

use probity_proto::v1::WarningKind;
use tokio::sync::watch;

use super::Member;
use crate::config::CoordinatorConfig;
use crate::notify::notifier::Notifier;
use crate::notify::{heartbeat, no_quorum, urgent};

impl Member {
    pub(super) fn spawn_watchers(&self, config: &CoordinatorConfig, notifier: &Notifier) {
        if config.backups.is_some() {
            self.node.warnings().keep_until_set(WarningKind::BackupFails);
        }
        // Only `up` forms its cluster by itself, and it applies its files after each start.
        if config.auto_init {
            self.node.warnings().keep_until_set(WarningKind::FilesRefused);
        }
        let node = || self.node.clone();
        let (found, urgent) = watch::channel(Default::default());
        for switch in config.heartbeats.clone() {
            let endpoints = notifier.endpoints.clone();
            self.spawn(heartbeat::run(
                node(),
                switch,
                urgent.clone(),
                endpoints,
                self.stop.clone(),
            ));
        }
        let search = urgent::follow(node(), found);
        let watch = no_quorum::run(node(), notifier.clone(), urgent, config.data_dir.clone());
        let stop = self.stop.clone();
        self.spawn(async move {
            stop.run_until_cancelled(async { tokio::join!(search, watch) }).await;
        });
    }
}
