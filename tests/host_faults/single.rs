//! A coordinator and a prober on the loopback interface of the test's host.

use crate::harness::{Cluster, Server};
use crate::host::wait_until;
use crate::injector::RunningInjector;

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
    let mut cluster = Cluster::builder(directory).ports(&[7601, 7600]).start();
    let coordinator = cluster.servers[0].take().expect("it runs");
    let client = &cluster.client;
    let config = format!("faults: {{allow: ['*'], injector: {}}}", injector.socket().display());
    let mut command = cluster.prober_command("p", &config);
    command.envs(variables.iter().copied());
    let prober = cluster.spawn("p", command);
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
