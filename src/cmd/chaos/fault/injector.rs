//! Implements `probity injector`, which reads a configuration file and runs the injector until a
//! signal stops it. This module also lets `probity up` run an injector in a thread.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use probity_host_faults::{Injector, InjectorConfig, ask_offer};
use probity_otel::Otel;
use probity_scenario::allows_host_faults;

use super::control_path;
use super::planning::look;
use crate::args::{Global, InjectorArgs, UpArgs};
use crate::cmd::servers::server;
use crate::render::output::print_out;
use crate::{Fail, Outcome};

/// Runs the injector.
pub(crate) fn run(args: InjectorArgs, global: &Global) -> Outcome {
    let config = InjectorConfig::load(&args.config).map_err(Fail::misuse)?;
    if args.check {
        let allow = config.allow.join(", ");
        print_out!("{}: injector, allows {allow}: ok", args.config.display());
        return Ok(ExitCode::SUCCESS);
    }
    if !look()?.is_root {
        return Err(Fail::misuse("the injector needs root: run it with sudo".to_owned()));
    }
    InjectorConfig::check_owner(&args.config).map_err(Fail::misuse)?;
    server::begin("info", &Otel::default());
    let stop = Arc::new(AtomicBool::new(false));
    let stopped = Arc::clone(&stop);
    tokio::spawn(async move {
        server::stop_signal().await;
        stopped.store(true, Ordering::Relaxed);
    });
    let servers = global.server.clone();
    let injector = Injector {
        config,
        records: args.records.directory,
        add_control_path: Box::new(move |wish| control_path::add_to(wish, &servers)),
        stop,
    };
    // Blocking is fine here, because other threads handle the signals.
    tokio::task::block_in_place(|| injector.run())
        .map_err(|error| Fail::no(format!("the injector has failed: {error}")))?;
    Ok(ExitCode::SUCCESS)
}

/// The injector that `probity up` runs in a thread. Dropping this value ends the injector's faults
/// and stops the injector.
pub(crate) struct OwnInjector {
    pub(crate) socket: PathBuf,
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<std::io::Result<()>>>,
}

impl OwnInjector {
    /// Starts an injector if `up` runs as root and `--allow-faults` includes a fault that needs
    /// one.
    pub(crate) fn start(args: &UpArgs, data_dir: &Path) -> Result<Option<OwnInjector>, Fail> {
        if !allows_host_faults(&args.allow_faults) || !look()?.is_root {
            return Ok(None);
        }
        let (socket, stop) = (data_dir.join("injector.sock"), Arc::<AtomicBool>::default());
        let injector = Injector {
            config: InjectorConfig::allowing(args.allow_faults.clone(), socket.clone()),
            records: args.records.directory.clone(),
            add_control_path: Box::new(|wish| control_path::add_to(wish, &[])),
            stop: Arc::clone(&stop),
        };
        let thread = std::thread::spawn(move || injector.run());
        while ask_offer(&socket).is_err() {
            if thread.is_finished() {
                let error = thread.join().ok().and_then(Result::err).map(|e| e.to_string());
                let reason = error.unwrap_or_default();
                return Err(Fail::no(format!("cannot start the injector: {reason}")));
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        Ok(Some(OwnInjector { socket, stop, thread: Some(thread) }))
    }
}

impl Drop for OwnInjector {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}
