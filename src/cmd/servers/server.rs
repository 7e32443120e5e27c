//! The commands `coordinator` and `prober`, and the signals, logs and traces that all servers
//! share.

use std::path::Path;
use std::process::ExitCode;

use probity_coordinator::CoordinatorConfig;
use probity_otel::Otel;
use probity_prober::ProberConfig;
use probity_rpc::access::Role;
use probity_rpc::enrol::has_unfinished_renewal;
use probity_rpc::pki::PROBER_HOST;
use probity_rpc::redact::{LogWriter, note_for_log};
use probity_rpc::tls::{Certified, TlsError, TlsFiles, format_time};
use probity_server::preflight::{self, Report};
use probity_server::{descriptors, log, panics};
use tokio_util::sync::CancellationToken;
use tracing_subscriber::fmt::writer::BoxMakeWriter;

use crate::args::{ProberArgs, ServerArgs};
use crate::cmd::access::ca;
use crate::render::output::{print_err, print_out};
use crate::{Fail, Outcome, exit};

/// Waits for Ctrl-C or SIGTERM.
pub(crate) async fn stop_signal() {
    use tokio::signal::unix::{SignalKind, signal};
    match signal(SignalKind::terminate()) {
        Ok(mut terminate) => tokio::select! {
            _ = tokio::signal::ctrl_c() => {}
            _ = terminate.recv() => {}
        },
        Err(_) => drop(tokio::signal::ctrl_c().await),
    }
}

/// Returns a token that is cancelled on the first Ctrl-C or SIGTERM. A second signal ends the
/// process immediately. Ending immediately is safe, because all accepted data is on disk.
pub(crate) fn stop_on_signal() -> CancellationToken {
    let stop = CancellationToken::new();
    let cancelled = stop.clone();
    tokio::spawn(async move {
        stop_signal().await;
        cancelled.cancel();
        stop_signal().await;
        log::finish();
        std::process::exit(130);
    });
    stop
}

/// The first steps of every server: sets up logging and tracing, makes a panic end the process,
/// and raises the limit of open files. Of several servers in one process, the first call counts.
pub(crate) fn begin(log_level: &str, otel: &Otel) {
    static BEGUN: std::sync::Once = std::sync::Once::new();
    BEGUN.call_once(|| {
        // `LogWriter` hides secrets, because libraries log whole requests.
        otel.start_logging(BoxMakeWriter::new(|| LogWriter(log::writer())), log_level);
        begin_after_logging();
    });
}

/// The rest of [`begin`], for a server with a log format of its own.
pub(crate) fn begin_after_logging() {
    panics::end_the_process();
    descriptors::raise_limit();
    #[cfg(debug_assertions)]
    super::test_panic::wait();
}

/// Environment variables with credentials for an OpenTelemetry collector.
const OTEL_SECRETS: [&str; 3] = [
    "OTEL_EXPORTER_OTLP_HEADERS",
    "OTEL_EXPORTER_OTLP_TRACES_HEADERS",
    "OTEL_EXPORTER_OTLP_METRICS_HEADERS",
];

/// Configures the export of spans and metrics from the environment.
pub(crate) fn otel(service: &str, instance: &str) -> Result<Otel, Fail> {
    for name in OTEL_SECRETS {
        if let Ok(headers) = std::env::var(name) {
            note_for_log(&headers);
        }
    }
    // The HTTP exporter creates a TLS client, even for a plain-text URL.
    probity_rpc::crypto::install();
    let attributes = [
        ("service.instance.id", instance.to_owned()),
        ("service.version", env!("CARGO_PKG_VERSION").to_owned()),
    ];
    Otel::from_env(service, &attributes).map_err(|e| Fail::of(exit::MISUSE, &e))
}

pub(crate) async fn coordinator(args: ServerArgs) -> Outcome {
    let mut config = CoordinatorConfig::load(&args.config, args.insecure).map_err(Fail::misuse)?;
    config.otel = otel("probity-coordinator", &config.name)?;
    if args.check {
        // This also keeps the expected panics of a damaged store from being printed.
        panics::end_the_process();
        check_renewal(config.tls.as_ref())?;
        let report =
            probity_coordinator::check(&config).await.map_err(|e| Fail::of(exit::NO, &e))?;
        let CoordinatorConfig { name, cluster, http, grpc, .. } = &config;
        let server =
            format!("coordinator {name:?} of cluster {cluster:?}, http {http}, grpc {grpc}");
        return print_report(&args.config, &server, &report);
    }
    begin("info", &config.otel);
    if std::env::var("OTEL_TRACES_SAMPLER").is_ok_and(|sampler| !sampler.is_empty()) {
        tracing::info!(
            "OTEL_TRACES_SAMPLER applies only to this coordinator's own work; for runs, set \
             traceGoodRuns, or set the variable on the probers"
        );
    }
    let name = config.name.clone();
    complete_renewal(config.tls.as_ref())?;
    let stop = stop_on_signal();
    let members = config.initial_members.values().filter(|a| **a != config.advertise).cloned();
    let addresses: Vec<_> = std::iter::once(config.advertise.clone()).chain(members).collect();
    keep_renewed(move || addresses.clone(), config.tls.as_ref(), false, &stop);
    let running =
        probity_coordinator::start(config, stop).await.map_err(|e| Fail::of(exit::NO, &e))?;
    tracing::info!(
        member = name,
        http = %running.http_addr,
        grpc = %running.grpc_addr,
        "coordinator started"
    );
    running.wait().await.map_err(|e| Fail::of(exit::NO, &e))?;
    tracing::info!(member = name, "coordinator stopped");
    Ok(ExitCode::SUCCESS)
}

/// Prints the result of a `--check` that found no reason to refuse the start.
fn print_report(file: &Path, server: &str, report: &Report) -> Outcome {
    report.warnings.iter().for_each(|warning| print_err!("warning: {warning}"));
    if report.is_running {
        print_err!(
            "note: a running server uses the data directory, so the store's content and whether \
             the ports are free were not checked"
        );
    }
    print_out!("{}: {server}: ok", file.display());
    Ok(ExitCode::SUCCESS)
}

/// Checks that [`complete_renewal`] could do its work.
fn check_renewal(tls: Option<&TlsFiles>) -> Result<(), Fail> {
    tls.filter(|files| has_unfinished_renewal(files)).map_or(Ok(()), check_writable)
}

fn check_writable(files: &TlsFiles) -> Result<(), Fail> {
    preflight::check_directory(&files.dir)
        .map_err(|e| Fail::no(format!("cannot write {}: {e}", files.dir.display())))
}

/// Completes a certificate renewal that was interrupted by a crash.
pub(crate) fn complete_renewal(tls: Option<&TlsFiles>) -> Result<(), Fail> {
    if let Some(files) = tls
        && probity_rpc::enrol::complete_renewal(files).map_err(|e| Fail::of(exit::NO, &e))?
    {
        tracing::info!(dir = %files.dir.display(), "completed an interrupted certificate renewal");
    }
    Ok(())
}

/// Renews the certificate of a server for as long as the server runs. If the certificate comes from
/// another authority, the cluster cannot renew it, and the log says so once.
pub(crate) fn keep_renewed(
    addresses: impl Fn() -> Vec<String> + Send + 'static,
    tls: Option<&TlsFiles>,
    at_once: bool,
    stop: &CancellationToken,
) {
    let Some(files) = tls.cloned() else { return };
    let stop = stop.clone();
    let last = std::sync::Mutex::new(String::new());
    let log_result = move |end: Result<&Certified, &str>| match end {
        Ok(own) => tracing::info!(
            serial = own.serial,
            until = format_time(own.not_after_s),
            "renewed the certificate"
        ),
        Err(why) => {
            let repeated = last
                .lock()
                .is_ok_and(|mut last| std::mem::replace(&mut *last, why.to_owned()) == why);
            if !repeated {
                tracing::warn!(
                    why,
                    "could not renew the certificate; trying again until it expires"
                );
            }
        }
    };
    tokio::spawn(async move {
        tokio::select! {
            () = stop.cancelled() => {}
            () = probity_rpc::renewal::keep_renewed(addresses, files, at_once, log_result) => {}
        }
    });
}

/// Whether the prober serves HTTPS with a certificate that Probity issued without a host name, as
/// release 4742b6e did.
fn lacks_prober_host(config: &ProberConfig) -> bool {
    let Some(files) = config.tls.as_ref().filter(|_| config.http.is_some()) else { return false };
    files.is_issued_by_probity() && files.own().is_ok_and(|own| own.hosts.is_empty())
}

/// Checks that the files identify this prober, and that it can use them for its connections.
fn check_prober_certificate(files: &TlsFiles, config: &ProberConfig) -> Result<(), Fail> {
    let unusable = |e| Fail::of(exit::MISUSE, &e);
    files.own_as(Role::Prober, &config.name).map_err(unusable)?;
    files.client().map(drop).map_err(unusable)
}

/// Waits while the certificate is not valid yet. A host without a battery starts with an old date,
/// until NTP sets its clock. Meanwhile the cluster reports the prober as silent.
async fn wait_for_clock(files: &TlsFiles) {
    for second in 0u64.. {
        let Err(error @ TlsError::NotYet { .. }) = files.own() else { return };
        if second.is_multiple_of(60) {
            tracing::warn!(%error, "waiting until the certificate is valid");
        }
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    }
}

/// `prober --check`. A join token is only read, because using it would spend it.
fn check_prober(
    config: &ProberConfig,
    token_file: Option<&Path>,
    service_account: Option<&Path>,
) -> Result<Report, Fail> {
    check_renewal(config.tls.as_ref())?;
    if let Some(files) = config.tls.as_ref().map(TlsFiles::after_renewal) {
        match (token_file, service_account) {
            (_, Some(dir)) if files.own().is_err() => {
                super::service_account::read_token(dir)?;
                check_writable(&files)?;
            }
            (Some(token_file), _) if files.needs_enrolment() => {
                ca::read_join_token(token_file)?;
                check_writable(&files)?;
            }
            _ => check_prober_certificate(&files, config)?,
        }
    }
    probity_prober::check(config).map_err(|e| Fail::of(exit::NO, &e))
}

pub(crate) async fn prober(args: ProberArgs) -> Outcome {
    let ProberArgs { server: args, token_file, service_account, label, .. } = args;
    let mut config = ProberConfig::load(&args.config, args.insecure).map_err(Fail::misuse)?;
    config.labels.extend(label);
    config.otel = otel("probity-prober", &config.name)?;
    if config.tls.is_none() && (token_file.is_some() || service_account.is_some()) {
        return Err(Fail::misuse(format!(
            "{}: tls is not set, but the certificate for the token needs a directory",
            args.config.display()
        )));
    }
    if args.check {
        let report = check_prober(&config, token_file.as_deref(), service_account.as_deref())?;
        let server =
            format!("prober {:?}, coordinators {}", config.name, config.coordinators.join(", "));
        return print_report(&args.config, &server, &report);
    }
    begin("info", &config.otel);
    complete_renewal(config.tls.as_ref())?;
    let stop = stop_on_signal();
    if let Some(files) = &config.tls {
        if stop.run_until_cancelled(wait_for_clock(files)).await.is_none() {
            return Ok(ExitCode::SUCCESS);
        }
        if let Some(dir) = &service_account {
            super::service_account::keep_enrolled(&config.coordinators, dir, files, &stop).await?;
        }
        match token_file {
            Some(token_file) if files.needs_enrolment() => {
                let token = ca::read_join_token(&token_file)?;
                let reply =
                    ca::enrol_with(&config.coordinators, &token, &config.name, files).await?;
                tracing::info!(who = probity_rpc::enrol::described(&reply), "enrolled");
            }
            Some(_) => {
                tracing::info!(dir = %files.dir.display(), "ignoring the token: there is already a \
                    certificate")
            }
            None => {}
        }
        if files.own().is_ok_and(|own| own.name != config.name) {
            // Without the key `name`, the new certificate decides.
            config.name =
                ProberConfig::load(&args.config, args.insecure).map_err(Fail::misuse)?.name;
        }
        check_prober_certificate(files, &config)?;
    }
    let name = config.name.clone();
    tracing::info!(prober = name, "prober started");
    let at_once = lacks_prober_host(&config);
    if at_once {
        tracing::warn!(
            "clients of the HTTP port cannot verify this prober, because its certificate lacks the \
             name {PROBER_HOST}; renewing it now (if this warning returns at the next start, renew \
             the coordinators' issuer.crt with `probity ca sign`)"
        );
    }
    let members = config.known_members();
    keep_renewed(move || members.all(), config.tls.as_ref(), at_once, &stop);
    probity_prober::run(config, stop).await.map_err(|e| Fail::of(exit::NO, &e))?;
    tracing::info!(prober = name, "prober stopped");
    Ok(ExitCode::SUCCESS)
}
