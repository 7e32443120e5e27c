//! A real Prometheus on loopback, with samples from the past and the near future.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use probity_test_support::free_ports;
use serde_json::Value;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::cluster::Process;
use crate::pages::system::Error;

/// Limit for waiting until Prometheus is ready, or until the past is read.
pub(super) const PATIENCE: Duration = Duration::from_secs(900);

/// Returns the body of a page on loopback.
pub(super) async fn get(port: u16, path: &str) -> Result<String, Error> {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).await?;
    stream.write_all(format!("GET {path} HTTP/1.0\r\nhost: localhost\r\n\r\n").as_bytes()).await?;
    let mut text = String::new();
    stream.read_to_string(&mut text).await?;
    match text.split_once("\r\n\r\n") {
        Some((head, body)) if head.starts_with("HTTP/1.0 200") => Ok(body.to_owned()),
        Some(_) | None => Err(text.into()),
    }
}

pub(super) struct Prometheus {
    pub(super) port: u16,
    _process: Process,
    dir: TempDir,
}

impl Prometheus {
    /// Starts a server with the samples that `write` gives in the format of OpenMetrics.
    pub(super) async fn start(
        write: impl FnOnce(&mut dyn Write) -> std::io::Result<()>,
    ) -> Result<Prometheus, Error> {
        let (dir, port) = (tempfile::tempdir()?, free_ports(1)[0]);
        let mut file = BufWriter::new(File::create(dir.path().join("past.txt"))?);
        write(&mut file)?;
        writeln!(file, "# EOF")?;
        file.flush()?;
        let mut command = Command::new("promtool");
        command.args(["tsdb", "create-blocks-from", "--max-block-duration=1000h", "openmetrics"]);
        let said = command.args(["past.txt", "data"]).current_dir(dir.path()).output()?;
        if !said.status.success() {
            return Err(String::from_utf8_lossy(&said.stderr).into());
        }
        std::fs::write(
            dir.path().join("prometheus.yml"),
            "global: {query_log_file: queries.log}\n",
        )?;
        let mut command = Command::new("prometheus");
        command.args(["--config.file=prometheus.yml", "--storage.tsdb.path=data"]);
        command.arg("--storage.tsdb.retention.time=100d").current_dir(dir.path());
        command.arg(format!("--web.listen-address=127.0.0.1:{port}")).stderr(Stdio::null());
        let prometheus = Prometheus { port, _process: Process(command.spawn()?), dir };
        let began = Instant::now();
        while let Err(error) = prometheus.get("/-/ready").await {
            if began.elapsed() > PATIENCE {
                return Err(error);
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        Ok(prometheus)
    }

    pub(super) async fn get(&self, path: &str) -> Result<(), Error> {
        get(self.port, path).await.map(drop)
    }

    /// The samples that all queries have loaded so far.
    pub(super) fn loaded_samples(&self) -> Result<u64, Error> {
        let log = std::fs::read_to_string(self.dir.path().join("queries.log"))?;
        let entries = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        Ok(entries.filter_map(|e| e["stats"]["samples"]["totalQueryableSamples"].as_u64()).sum())
    }
}
