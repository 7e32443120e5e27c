//! `probity prober --check`: tries the files and addresses that a prober needs at its start, and
//! changes nothing. The command checks the certificate itself, because it also enrols.

use probity_chaos::proxy::Protocol;
use probity_chaos::{EngineError, JOURNAL_FILE};
use probity_server::preflight::{self, Addresses, Report};

use crate::config::ProberConfig;
use crate::error::Error;
use crate::store::store_file;

/// Returns the error with which the prober would refuse to start.
pub fn check(config: &ProberConfig) -> Result<Report, Error> {
    let dir = &config.data_dir;
    let is_running = store_file::check(dir)?;
    preflight::open_existing(&dir.join(JOURNAL_FILE))
        .map_err(|source| EngineError::Journal { dir: dir.clone(), source })?;
    let mut addresses = Addresses::new(is_running);
    for proxy in &config.proxies {
        let listen = proxy.listen;
        let checked = match listen.protocol {
            Protocol::Tcp => addresses.check_tcp(listen.socket),
            Protocol::Udp => addresses.check_udp(listen.socket),
        };
        checked.map_err(|source| EngineError::Listen {
            name: proxy.name.clone(),
            listen,
            source,
        })?;
    }
    for address in config.toxiproxy.map(|api| api.listen).into_iter().chain(config.http) {
        addresses.check_tcp(address).map_err(|source| Error::Listen { address, source })?;
    }
    Ok(Report { is_running, warnings: Vec::new() })
}
