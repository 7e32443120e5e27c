//! The targets of the probes: nginx for HTTP and TCP, knot for DNS (both from Debian).
//!
//! They listen on several loopback addresses, because a single destination runs out of ports at
//! about ten thousand connections per second.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use probity_test_support::free_ports;
use tempfile::TempDir;
use tokio::net::{TcpStream, UdpSocket};

use crate::cluster::Process;

type Error = Box<dyn std::error::Error>;

/// How many loopback addresses are probed.
pub(crate) const ADDRESSES: usize = 64;
/// The response body of nginx.
pub(crate) const BODY: &str = "{\"status\": \"ok\"}\\n";
/// A DNS query for the address of `www.bench.test`. The caller sets its id.
pub(crate) const QUERY: &[u8] =
    b"\0\0\x01\0\0\x01\0\0\0\0\0\0\x03www\x05bench\x04test\0\0\x01\0\x01";

/// `count` loopback addresses, starting at 127.0.0.1.
pub(crate) fn addresses(count: usize) -> Vec<String> {
    (1..=count).map(|i| format!("127.0.{}.{}", i / 250, i % 250)).collect()
}

pub(crate) fn spawn_quiet(command: &mut Command) -> std::io::Result<Process> {
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().map(Process)
}

/// Starts nginx. Fails if it is not installed.
pub(crate) fn nginx(dir: &Path, addresses: &[String], port: u16) -> std::io::Result<Process> {
    let listen: String =
        addresses.iter().map(|a| format!("listen {a}:{port} backlog=4096; ")).collect();
    start_nginx(dir, &listen)
}

/// Starts nginx with TLS on loopback. Also returns its self-signed certificate for `name`.
pub(crate) fn secure_nginx(dir: &Path, name: &str, port: u16) -> Result<(Process, String), Error> {
    let signing_key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    let cert = rcgen::CertificateParams::new([name.to_owned()])?.self_signed(&signing_key)?;
    let made = rcgen::CertifiedKey { cert, signing_key };
    std::fs::write(dir.join("web.pem"), made.cert.pem() + &made.signing_key.serialize_pem())?;
    let listen = format!(
        "listen 127.0.0.1:{port} ssl; ssl_certificate web.pem; ssl_certificate_key web.pem;"
    );
    let nginx = start_nginx(dir, &listen).map_err(|e| format!("cannot start nginx: {e}"))?;
    Ok((nginx, made.cert.pem()))
}

/// Starts nginx with these directives in its `server` block.
pub(crate) fn start_nginx(dir: &Path, server: &str) -> std::io::Result<Process> {
    let at = dir.display();
    let config = format!(
        "master_process off; worker_rlimit_nofile 32768; daemon off; pid {at}/pid; error_log \
         {at}/error.log;\nevents {{ worker_connections 16384; }}\nhttp {{ access_log off; \
         client_body_temp_path {at}/b; proxy_temp_path {at}/p; fastcgi_temp_path {at}/f; \
         uwsgi_temp_path {at}/u; scgi_temp_path {at}/s;\n server {{ {server} location / {{ \
         default_type application/json; return 200 '{BODY}'; }} }} }}\n"
    );
    let file = dir.join("nginx.conf");
    std::fs::write(&file, config)?;
    spawn_quiet(Command::new("nginx").arg("-c").arg(&file))
}

/// Starts nginx, or the demo shop if nginx is not installed. Returns the process, its name and its
/// addresses.
pub(crate) fn web(
    dir: &TempDir,
    probity: &Path,
    port: u16,
) -> Result<(Process, &'static str, Vec<String>), Error> {
    let many = addresses(ADDRESSES);
    if let Ok(nginx) = nginx(dir.path(), &many, port) {
        return Ok((nginx, "nginx", many));
    }
    let others = free_ports(2);
    let mut shop = Command::new(probity);
    shop.args([
        "shop",
        "--http",
        &format!("127.0.0.1:{port}"),
        "--tcp",
        &format!("127.0.0.1:{}", others[0]),
        "--dns",
        &format!("127.0.0.1:{}", others[1]),
    ]);
    Ok((spawn_quiet(&mut shop)?, "probity shop", addresses(1)))
}

/// Starts knot with the zone `bench.test`. Fails if it is not installed.
pub(crate) fn knot(dir: &Path, port: u16) -> std::io::Result<Process> {
    let at = dir.join("knot");
    std::fs::create_dir_all(&at)?;
    let at = at.display();
    std::fs::write(
        dir.join("knot/bench.test.zone"),
        "$ORIGIN bench.test.\n$TTL 300\n@ SOA ns host 1 3600 600 86400 300\n@ NS ns\nns A \
         127.0.0.1\nwww A 192.0.2.1\n",
    )?;
    let config = format!(
        "server:\n  rundir: {at}\n  listen: 127.0.0.1@{port}\n  udp-workers: 1\n  \
         tcp-workers: 1\n  \
         background-workers: 1\ndatabase:\n  storage: {at}/db\nzone:\n  - domain: bench.test\n    \
         storage: {at}\n    file: bench.test.zone\n    zonefile-sync: -1\n    journal-content: \
         none\n"
    );
    let file = dir.join("knot.conf");
    std::fs::write(&file, config)?;
    spawn_quiet(Command::new("knotd").arg("-c").arg(&file))
}

const START_TIMEOUT: Duration = Duration::from_secs(20);

/// Waits until a server listens at the address.
pub(crate) async fn answers(address: &str, port: u16) -> Result<(), Error> {
    let deadline = Instant::now() + START_TIMEOUT;
    while TcpStream::connect((address, port)).await.is_err() {
        if Instant::now() > deadline {
            return Err(format!("no server listens on {address}:{port} after 20 s").into());
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

/// Waits until the DNS server answers.
pub(crate) async fn resolves(port: u16) -> Result<(), Error> {
    let deadline = Instant::now() + START_TIMEOUT;
    let socket = UdpSocket::bind("127.0.0.1:0").await?;
    socket.connect(("127.0.0.1", port)).await?;
    let mut answer = [0; 512];
    loop {
        let _ = socket.send(QUERY).await;
        if let Ok(Ok(_)) =
            tokio::time::timeout(Duration::from_millis(100), socket.recv(&mut answer)).await
        {
            return Ok(());
        }
        if Instant::now() > deadline {
            return Err(format!("no DNS server answers on port {port} after 20 s").into());
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}
