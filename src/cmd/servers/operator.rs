//! The command `operator`: connects the Kubernetes operator to the coordinators.

use crate::args::{Global, OperatorArgs};
use crate::{Fail, Outcome};

#[cfg(not(feature = "kubernetes"))]
pub(crate) async fn run(_: OperatorArgs, _: &Global) -> Outcome {
    Err(Fail::misuse("this build has no Kubernetes operator (cargo feature kubernetes)"))
}

#[cfg(feature = "kubernetes")]
pub(crate) async fn run(args: OperatorArgs, global: &Global) -> Outcome {
    use probity_rpc::tls::TlsFiles;

    use super::server;

    let settings = crate::client::settings::Settings::resolve(global)?;
    if settings.namespace_given {
        return Err(Fail::misuse("the operator takes --namespaces, not -n or PROBITY_NAMESPACE"));
    }
    if settings.stale {
        return Err(Fail::misuse("--stale is not for the operator: it needs current data"));
    }
    let otel = server::otel("probity-operator", &args.name)?;
    server::begin("info", &otel);
    let config = probity_kubernetes::Config {
        name: args.name.into(),
        namespaces: args.namespaces.into_iter().map(String::from).collect(),
        trusted: args.trusted_namespaces.into_iter().map(String::from).collect(),
    };
    if args.mark_stopped {
        probity_kubernetes::mark_stopped(&config).await.map_err(Fail::no)?;
        return Ok(std::process::ExitCode::SUCCESS);
    }
    let coordinators = crate::client::api::Api::new(&settings)?.operator;
    let stop = server::stop_on_signal();
    let tls = settings.tls_dir.as_ref().map(TlsFiles::new);
    server::complete_renewal(tls.as_ref())?;
    if let Some(dir) = &args.service_account {
        let files =
            tls.as_ref().ok_or_else(|| Fail::misuse("--service-account needs --tls-dir"))?;
        let enrol = super::service_account::keep_enrolled(&settings.server, dir, files, &stop);
        enrol_or_report(&config, enrol).await?;
    }
    server::keep_renewed(
        move || settings.server.clone(),
        tls.filter(TlsFiles::has_own).as_ref(),
        false,
        &stop,
    );
    let mut health_listener = None;
    if let Some(address) = args.health_listen {
        let listener = tokio::net::TcpListener::bind(address).await.map_err(|error| {
            Fail::no(format!("cannot listen on {address}: {error}; change --health-listen"))
        })?;
        health_listener = Some(listener);
    }
    probity_kubernetes::run(&config, coordinators, health_listener, &stop)
        .await
        .map_err(Fail::misuse)?;
    Ok(std::process::ExitCode::SUCCESS)
}

/// If the enrolment hangs or fails, the statuses of an earlier operator must not stay true.
#[cfg(feature = "kubernetes")]
async fn enrol_or_report(
    config: &probity_kubernetes::Config,
    enrol: impl Future<Output = Result<(), Fail>>,
) -> Result<(), Fail> {
    const REPORT_EVERY: std::time::Duration = std::time::Duration::from_secs(10);

    let report = async |why: &str| {
        if let Err(error) = probity_kubernetes::mark_unreachable(config, why).await {
            tracing::warn!(error, "could not write statuses");
        }
    };
    let keep_reporting = async {
        loop {
            tokio::time::sleep(REPORT_EVERY).await;
            report("the operator still waits for one that issues its certificate").await;
        }
    };
    let enrolled = tokio::select! {
        enrolled = enrol => enrolled,
        never = keep_reporting => never,
    };
    if let Err(fail) = &enrolled {
        report(&format!("the operator could not enrol: {}", fail.message)).await;
    }
    enrolled
}
