//! Debian's Prometheus on loopback.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::harness::{Server, answers_text, free_ports, wait_for};

pub(super) struct Prometheus {
    dir: PathBuf,
    port: u16,
    process: Option<Server>,
}

impl Prometheus {
    /// Prepares a server that has these `scrape_configs`.
    pub(super) fn new(dir: &Path, jobs: &str) -> Prometheus {
        let config = format!("global: {{scrape_interval: 1s}}\nscrape_configs: [{jobs}]\n");
        std::fs::write(dir.join("prometheus.yml"), config).expect("a file");
        Prometheus { dir: dir.to_owned(), port: free_ports(1)[0], process: None }
    }

    /// Stores samples in the format of OpenMetrics.
    pub(super) fn backfill(&self, samples: &str) {
        std::fs::write(self.dir.join("past.txt"), format!("{samples}# EOF\n")).expect("a file");
        let mut command = Command::new("promtool");
        command.args(["tsdb", "create-blocks-from", "--max-block-duration=1000h", "openmetrics"]);
        let said = command.args(["past.txt", "data"]).current_dir(&self.dir).output();
        let said = said.expect("promtool runs");
        assert!(said.status.success(), "{said:?}");
    }

    pub(super) fn start(&mut self, flags: &[&str]) {
        let mut command = Command::new("prometheus");
        command.args(["--config.file=prometheus.yml", "--storage.tsdb.path=data"]);
        command.args(["--storage.tsdb.retention.time=100d"]).args(flags);
        command.arg(format!("--web.listen-address=127.0.0.1:{}", self.port)).current_dir(&self.dir);
        self.process = Some(Server::spawn(command, &self.dir.join("prometheus.log")));
        wait_for("Prometheus", || {
            answers_text(self.port, "/-/ready").filter(|a| a.contains("Ready"))
        });
    }

    pub(super) fn stop(&mut self) {
        self.process.take().expect("it was started").stop();
    }

    /// The YAML of the `DataSource` that queries use by default.
    pub(super) fn data_source(&self) -> String {
        format!(
            "---\napiVersion: openslo/v1\nkind: DataSource\nmetadata: {{name: prometheus}}\nspec: \
             {{type: Prometheus, connectionDetails: {{url: 'http://127.0.0.1:{}'}}}}\n",
            self.port
        )
    }
}
