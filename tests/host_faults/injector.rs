//! The injector injects faults for its clients, within the limits of its configuration.

use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use nix::sys::signal::Signal::SIGINT;

use crate::harness::{Server, probity};
use crate::host::{RunningFault, connect, echo_server, on_own_host, packet_filter, sh, wait_until};

const SHORT: Duration = Duration::from_millis(300);

/// A user without any rights, on all Linux systems.
const NOBODY: u32 = 65_534;

pub(crate) struct RunningInjector {
    pub(crate) server: Server,
    pub(crate) directory: tempfile::TempDir,
}

fn spawn(directory: &Path, crash: &str) -> Server {
    let mut command = probity(&["injector", "--config", "injector.yaml", "--records", "records"]);
    command.current_dir(directory).env("PROBITY_TEST_CRASH", crash);
    let server = Server::spawn(command, &directory.join("log"));
    let listens = || UnixStream::connect(directory.join("socket")).is_ok();
    assert!(wait_until(listens), "the injector does not listen: {}", server.log());
    server
}

impl RunningInjector {
    /// Starts an injector. `rules` are lines of its configuration.
    pub(crate) fn start(rules: &str) -> RunningInjector {
        RunningInjector::with_crash(rules, "")
    }

    /// Starts an injector that is set up to crash. `crash` has the form `POINT:SIGNAL`, where POINT
    /// names a place in the code. The process that reaches this place sends SIGNAL to itself. If
    /// POINT starts with `worker-`, that process is the injector's worker; otherwise it is the
    /// injector.
    pub(crate) fn with_crash(rules: &str, crash: &str) -> RunningInjector {
        let directory = tempfile::tempdir().expect("a directory");
        let config = directory.path().join("injector.yaml");
        std::fs::write(&config, format!("{rules}\nsocket: socket\n")).expect("it is written");
        std::fs::set_permissions(config, PermissionsExt::from_mode(0o644)).expect("it exists");
        RunningInjector { server: spawn(directory.path(), crash), directory }
    }

    /// Kills the injector, and starts a new one, as systemd does.
    pub(crate) fn restart(&mut self) {
        self.server.kill9();
        self.server = spawn(self.directory.path(), "");
    }

    pub(crate) fn socket(&self) -> PathBuf {
        self.directory.path().join("socket")
    }

    /// Starts a fault that this injector holds.
    fn inject(&self, fault: &str) -> RunningFault {
        let arguments = format!("{fault} --injector {}", self.socket().display());
        RunningFault::start(self.directory.path(), &arguments)
    }
}

#[test]
fn owner_of_the_host_sets_the_limits() {
    on_own_host(|| {
        let rules = "allow: [network.partition]\nmaxDuration: 30s\nprotectedPeers: [10.0.0.0/8]";
        let injector = RunningInjector::start(rules);
        let refused = |run: &str| {
            let mut command = probity(&["fault", "run"]);
            command.args(run.split(' ')).arg("--injector").arg(injector.socket());
            let output = command.output().expect("probity runs");
            assert_eq!(output.status.code(), Some(2), "{run}");
            String::from_utf8(output.stderr).expect("text")
        };
        for (run, expected) in [
            ("network.loss --percent 5 --to 192.0.2.1 --for 5s", "`allow: [network.loss]`"),
            ("network.partition --to 192.0.2.1 --for 31s", "--for: faults last at most 30 s here"),
            (
                "network.partition --to 10.1.2.3 --for 5s",
                "the owner of this host protects 10.1.2.3",
            ),
        ] {
            let error = refused(run);
            assert!(error.contains(expected), "{run}: {error}");
        }
        assert_eq!(packet_filter(), "");
    });
}

#[test]
fn script_is_protected_by_its_own_name() {
    on_own_host(|| {
        let injector = RunningInjector::start("allow: ['*']\nprotectedProcesses: [shop-worker]");
        let script = "printf shop-worker >/proc/self/comm; read line";
        let mut command = Command::new("sh");
        let mut worker = command.args(["-c", script]).stdin(Stdio::piped()).spawn().expect("sh");
        let name = || std::fs::read_to_string(format!("/proc/{}/comm", worker.id()));
        assert!(wait_until(|| name().is_ok_and(|name| name == "shop-worker\n")));

        let mut plan = probity(&["fault", "plan", "process.pause", "--for", "1s", "--process"]);
        plan.arg(worker.id().to_string()).arg("--injector").arg(injector.socket());
        let error = String::from_utf8(plan.output().expect("probity runs").stderr).expect("text");

        worker.wait().expect("it ends with its input");
        assert!(error.contains("protects shop-worker"), "{error}");
    });
}

#[test]
fn only_named_users_may_ask() {
    on_own_host(|| {
        // Other users may not be allowed to enter the folder of the build.
        let public = tempfile::tempdir().expect("a directory");
        std::fs::set_permissions(public.path(), PermissionsExt::from_mode(0o755)).expect("shared");
        let program = public.path().join("probity");
        // Another process copies the file. A child of this process could inherit the open file,
        // and Linux does not run a program that is open for writing.
        sh(&format!("install -m 755 '{}' '{}'", env!("CARGO_BIN_EXE_probity"), program.display()));
        for (users, expected) in [("[nobody]", Some(1)), ("[]", Some(2))] {
            let rules = format!("allow: ['network.*']\nusers: {users}");
            let injector = RunningInjector::start(&rules);
            std::fs::set_permissions(injector.directory.path(), PermissionsExt::from_mode(0o755))
                .expect("others may enter");
            let mut command = Command::new(&program);
            command.env_clear().args(["fault", "run", "network.partition", "--to", "127.0.0.9"]);
            command.args(["--for", "1s", "--injector"]).arg(injector.socket()).uid(NOBODY);
            let output = command.output().expect("probity runs");
            let error = String::from_utf8_lossy(&output.stderr);
            // Without traffic, the exit code is 1 for an injected fault, and 2 for a refused one.
            assert_eq!(output.status.code(), expected, "users: {users}: {error}");
        }
    });
}

#[test]
fn full_injector_names_its_limit_and_recovers() {
    on_own_host(|| {
        let injector = RunningInjector::start("allow: [network.partition]");
        let ask = || probity_host_faults::ask_offer(&injector.socket());
        let connect = |_| UnixStream::connect(injector.socket()).expect("connects");
        let silent: Vec<UnixStream> = (0..100).map(connect).collect();

        let error = ask().err().map(|e| e.to_string()).unwrap_or_default();

        assert!(error.contains("already serves 64 clients"), "{error}");
        drop(silent);
        assert!(wait_until(|| ask().is_ok()), "the injector serves again");
    });
}

#[test]
fn injector_that_stops_undoes_its_faults() {
    on_own_host(|| {
        let server = echo_server("127.0.0.1:0");
        let mut injector = RunningInjector::start("allow: ['*']");
        let fault = injector.inject(&format!("network.partition --to {server} --for 1m"));
        connect(server, SHORT).expect_err("the peer is cut off");
        assert_eq!(injector.server.stop(), 0);
        connect(server, SHORT).expect("the peer is back");
        assert_eq!((fault.finish().code, packet_filter()), (Some(1), String::new()));
    });
}

#[test]
fn fault_of_the_injector_ends_with_its_client() {
    on_own_host(|| {
        let server = echo_server("127.0.0.1:0");
        let injector = RunningInjector::start("allow: ['*']");
        let fault = injector.inject(&format!("network.reject --to {server} --for 1m"));
        connect(server, SHORT).expect_err("the peer rejects connections");
        fault.signal(SIGINT);
        let finished = fault.finish();
        assert_eq!(finished.code, Some(0), "{}", finished.output);
        assert!(finished.output.contains("nothing is left behind"), "{}", finished.output);
        connect(server, SHORT).expect("the peer is back");
        assert_eq!(packet_filter(), "");
    });
}

#[test]
fn injector_keeps_no_threads_of_ended_faults() {
    on_own_host(|| {
        let injector = RunningInjector::start("allow: [network.latency]");
        let tasks = format!("/proc/{}/task", injector.server.id());
        let threads = || std::fs::read_dir(&tasks).expect("it runs").count();
        let before = threads();
        for _ in 0..3 {
            drop(injector.inject("network.latency --delay 1ms --to 192.0.2.1 --for 1m"));
        }
        assert!(wait_until(|| threads() <= before), "{before} threads before, {} after", threads());
    });
}

#[test]
fn configuration_that_others_can_change_is_refused() {
    on_own_host(|| {
        let injector = RunningInjector::start("allow: []");
        let config = injector.directory.path().join("injector.yaml");
        std::os::unix::fs::chown(&config, Some(NOBODY), None).expect("root may");
        let refused = crate::harness::run(&["injector", "--config", &config.to_string_lossy()]);
        assert!(refused.err.contains("only root may change"), "{refused:?}");
    });
}
