//! A coordinator and a prober on the loopback interface of the test's host.

use crate::common::{Client, Server, probity, wait_for};
use crate::host::wait_until;
use crate::injector::RunningInjector;

const COORDINATOR: &str = "127.0.0.1:7601";

/// Injects one fault through a game day. Starts a coordinator and a prober, and the prober passes
/// the fault to `injector`. `variables` are the prober's environment variables.
///
/// Returns (coordinator, prober) once the fault is injected.
pub(crate) fn inject_by_prober(
    injector: &RunningInjector,
    (fault, parameters): (&str, &[(&str, String)]),
    variables: &[(&str, &str)],
) -> (Server, Server) {
    let directory = injector.directory.path();
    let start = |role: &str, config: String, variables: &[(&str, &str)]| {
        let file = format!("{role}.yaml");
        std::fs::write(directory.join(&file), config).expect("it is written");
        let mut command = probity(&[role, "--insecure", "--config", &file]);
        command.current_dir(directory).envs(variables.iter().copied());
        Server::spawn(command, &directory.join(format!("{role}.log")))
    };
    let config = format!(
        "{{cluster: test, name: c, dataDir: c, initialMembers: {{c: '{COORDINATOR}'}}, \
         listen: {{http: '127.0.0.1:7600', grpc: '{COORDINATOR}'}}}}"
    );
    let coordinator = start("coordinator", config, &[]);
    let client = Client { server: COORDINATOR.to_owned(), tls_dir: None };
    wait_for("the cluster", || (client.run(&["cluster", "init"]).code == 0).then_some(()));
    let config = format!(
        "{{name: p, coordinators: ['{COORDINATOR}'], dataDir: p, faults: {{allow: ['*'], \
         injector: {}}}, selfCheck: {{route: false, resolver: false}}}}",
        injector.socket().display()
    );
    let prober = start("prober", config, variables);
    let with: Vec<_> =
        parameters.iter().map(|(name, value)| format!("{name}: '{value}'")).collect();
    let scenario = format!(
        "{{apiVersion: probity/v1, kind: Scenario, metadata: {{name: one}}, spec: {{targets: \
         {{all: {{}}}}, steps: [{{name: s, target: all, fault: {fault}, \
         with: {{{}}}, for: 4m}}]}}}}",
        with.join(", ")
    );
    client.apply(directory, &scenario);
    let run = || client.run(&["gameday", "run", "one", "--yes", "--detach"]);
    assert!(wait_until(|| run().code == 0), "{:?}", run());
    let is_injected = || injector.server.log().contains("injected a fault");
    assert!(wait_until(is_injected), "{:?}", client.run(&["gameday", "report", "one-1"]));
    (coordinator, prober)
}
