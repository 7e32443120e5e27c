//! The exporter's own HTTP server: the options `--web.*`, and the file that `--web.config.file`
//! names. A prober that serves the exporter's paths on its own port does not use them.

mod access;
mod file;
mod prefix;
mod tls;

use std::path::PathBuf;
use std::sync::Arc;

use axum::{Router, middleware};
use futures_util::future::BoxFuture;
use probity_error::Error;
use probity_server::connections::Connections;
use probity_server::listen::{ServerTls, incoming};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use access::Access;
use file::WebFile;
use prefix::Prefix;
use tls::Certificates;

/// Options of the exporter's HTTP server.
#[derive(Debug, Clone, Default)]
pub struct WebOptions {
    /// A file with TLS, users and response headers, in the format of Prometheus' exporters.
    pub config_file: Option<PathBuf>,
    /// The URL at which users reach the exporter, for example through a reverse proxy.
    pub external_url: String,
    /// The path below which the exporter serves. Empty: the path of `external_url`.
    pub route_prefix: String,
}

/// The exporter's HTTP server.
#[derive(Debug)]
pub struct Web {
    access: Arc<Access>,
    prefix: Arc<Prefix>,
    tls: Option<Arc<Certificates>>,
}

impl Web {
    /// Checks the options, and reads their files.
    pub fn new(options: WebOptions) -> Result<Web, Error> {
        let file = options.config_file.map(WebFile::new).map(Arc::new);
        Ok(Web {
            prefix: Arc::new(Prefix::new(&options.external_url, &options.route_prefix)?),
            tls: file.clone().map(Certificates::new).transpose()?.flatten().map(Arc::new),
            access: Arc::new(Access::new(file)),
        })
    }

    /// Serves the routes on one listener, until `stop`.
    pub fn serve(
        &self,
        listener: TcpListener,
        routes: Router,
        connections: Arc<Connections>,
        stop: CancellationToken,
    ) -> BoxFuture<'static, ()> {
        // A layer costs time in each request, so an empty prefix gets none.
        let mut router = routes;
        if !self.prefix.is_empty() {
            // The outer router has no routes, so the prefix is removed before a route is chosen.
            let layer = middleware::from_fn_with_state(self.prefix.clone(), prefix::remove);
            router = Router::new().fallback_service(router).layer(layer);
        }
        let router =
            router.layer(middleware::from_fn_with_state(self.access.clone(), access::check));
        let tls = self.tls.clone().map(|tls| ServerTls::from_source(tls));
        probity_server::web::serve(incoming(listener, tls, connections, stop.clone()), router, stop)
    }
}

/// Entry point for tests/fuzz: parses a web configuration.
#[cfg(feature = "fuzz")]
pub(super) fn fuzz(text: &str) {
    let _ = file::WebConfig::parse(text);
    let _ = Prefix::new(text, "");
}
