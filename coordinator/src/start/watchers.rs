//! Starts the tasks that tell people when the cluster itself cannot alert.

use probity_proto::v1::WarningKind;
use tokio::sync::watch;

use super::Member;
use crate::config::CoordinatorConfig;
use crate::form_secrets::{SecretsDir, unused};
use crate::members::{allow_files, own_disk, own_files};
use crate::notify::notifier::Notifier;
use crate::notify::{changed_secrets, heartbeat, late_sends, no_quorum, urgent};

impl Member {
    pub(super) fn spawn_watchers(&self, config: &CoordinatorConfig, notifier: &Notifier) {
        if config.backups.is_some() {
            self.node.warnings().keep_until_set(WarningKind::BackupFails);
        }
        // Only `up` forms its cluster by itself, and it applies its files after each start.
        if config.auto_init {
            self.node.warnings().keep_until_set(WarningKind::FilesRefused);
        }
        self.node.warnings().keep_until_set(WarningKind::DiskSpaceLow);
        self.node.warnings().keep_until_set(WarningKind::ClocksDiffer);
        self.node.warnings().keep_until_set(WarningKind::AllowFileInvalid);
        let node = || self.node.clone();
        let (found, urgent) = watch::channel(Default::default());
        for switch in config.heartbeats.clone() {
            let secret = &switch.url_secret_ref;
            self.node.warnings().keep_part_until_set(WarningKind::HeartbeatFails, secret);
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
        self.spawn_until_stop(async {
            tokio::join!(search, watch);
        });
        self.spawn_until_stop(notifier.clone().watch_fitness(node()));
        self.spawn_until_stop(changed_secrets::watch(node(), notifier.endpoints.clone()));
        self.spawn_until_stop(allow_files::watch(node(), notifier.endpoints.secrets.clone()));
        if let Some(dir) = config.secrets_dir.clone().filter(|_| config.auto_init) {
            self.spawn_until_stop(unused::remove(node(), SecretsDir(dir)));
        }
        self.spawn_until_stop(late_sends::run(node(), config.tls.clone()));
        self.spawn_until_stop(own_disk::watch(node(), config.data_dir.clone()));
        self.spawn_until_stop(own_files::watch(node(), config.data_dir.clone()));
        if config.initial_members.keys().next() == Some(&config.name)
            && let Some(pods) = &config.kubernetes
        {
            self.spawn_until_stop(crate::pods::warnings::watch(node(), pods.clone()));
        }
    }

    fn spawn_until_stop(&self, task: impl Future<Output = ()> + Send + 'static) {
        let stop = self.stop.clone();
        self.spawn(async move {
            stop.run_until_cancelled(task).await;
        });
    }
}
