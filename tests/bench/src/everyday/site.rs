//! The web server that all systems of the benchmark `everyday` probe.

use std::path::{Path, PathBuf};

use probity_test_support::free_ports;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use tempfile::TempDir;

use super::Error;
use crate::cluster::Process;
use crate::target;

const PAGE_BYTES: usize = 50_000;
const HOST: &str = "127.0.0.1";

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub(super) enum Scheme {
    /// One line of JSON
    Http,
    /// A page of 50 kB, with a full handshake of TLS 1.3 in each run
    Https,
}

impl Scheme {
    pub(super) fn name(self) -> &'static str {
        match self {
            Scheme::Http => "http",
            Scheme::Https => "https",
        }
    }
}

pub(super) struct Site {
    pub(super) urls: Vec<String>,
    /// The variable that makes Probity and Go trust the site, as they would trust a public one.
    pub(super) trust: Option<(&'static str, PathBuf)>,
    _nginx: Process,
    _dir: TempDir,
}

impl Site {
    pub(super) async fn start(scheme: Scheme, pages: usize) -> Result<Site, Error> {
        let (dir, port) = (tempfile::tempdir()?, free_ports(1)[0]);
        let (nginx, hosts, trust) = match scheme {
            Scheme::Http => {
                let hosts = target::addresses(target::ADDRESSES);
                (target::nginx(dir.path(), &hosts, port), hosts, None)
            }
            Scheme::Https => {
                let trust = ("SSL_CERT_FILE", write_certificates(dir.path())?);
                (serve_page(dir.path(), port), vec![HOST.to_owned()], Some(trust))
            }
        };
        let nginx = nginx.map_err(|e| format!("cannot start nginx: {e}"))?;
        target::answers(HOST, port).await?;
        let url = |i| format!("{}://{}:{port}/{i}", scheme.name(), hosts[i % hosts.len()]);
        Ok(Site { urls: (0..pages).map(url).collect(), trust, _nginx: nginx, _dir: dir })
    }
}

/// Writes `web.pem`, and returns the file of its authority.
fn write_certificates(dir: &Path) -> Result<PathBuf, Error> {
    let mut authority = CertificateParams::default();
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    authority.distinguished_name.push(DnType::CommonName, "Benchmark authority");
    let authority = CertifiedIssuer::self_signed(
        authority,
        KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?,
    )?;
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    let own = CertificateParams::new([HOST.to_owned()])?.signed_by(&key, &authority)?;
    std::fs::write(dir.join("web.pem"), own.pem() + &key.serialize_pem())?;
    let file = dir.join("authority.pem");
    std::fs::write(&file, authority.pem())?;
    Ok(file)
}

fn serve_page(dir: &Path, port: u16) -> std::io::Result<Process> {
    let page = "<p>An article of the shop</p>\n".bytes().cycle().take(PAGE_BYTES);
    std::fs::write(dir.join("page.html"), page.collect::<Vec<u8>>())?;
    let server = format!(
        "listen {HOST}:{port} ssl backlog=4096; ssl_protocols TLSv1.3; ssl_certificate web.pem; \
         ssl_certificate_key web.pem; root {}; rewrite ^ /page.html; location = /page.html {{}}",
        dir.display()
    );
    target::start_nginx(dir, &server)
}
