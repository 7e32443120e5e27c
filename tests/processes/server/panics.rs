//! Tests that a panic in any task ends a server. The process has a special exit code, and its log
//! has the message and the position of the panic.

use std::path::Path;

use crate::harness::{NO_SELF_CHECK, Server, free_ports, wait_for};

/// The exit code that docs/how-to/operations.md promises.
const PANIC_EXIT_CODE: i32 = 70;

fn write(dir: &Path, name: &str, text: &str) -> String {
    let path = dir.join(name);
    std::fs::write(&path, text).expect("a file");
    path.display().to_string()
}

/// Starts a server, and waits until its log contains the text in `running`. Then makes a task of
/// the given `kind` panic, and checks how the server ends.
fn assert_ends(dir: &Path, args: &[&str], running: &str, kind: &str) {
    let log = dir.join(format!("{}-{kind}.log", args[0]));
    let file = dir.join(format!("{}-{kind}.panic", args[0]));
    let environment = [
        ("PROBITY_TEST_PANIC".to_owned(), file.display().to_string()),
        // The message must appear at any log level.
        ("RUST_LOG".to_owned(), "info".to_owned()),
    ];
    let mut server = Server::start_with(args, &environment, &log);
    wait_for("the server to run", || {
        assert_eq!(server.ended(), None, "{}", server.log());
        server.log().contains(running).then_some(())
    });
    std::fs::write(&file, kind).expect("a file");
    let code = wait_for("the server to end", || server.ended());
    let log = server.log();
    assert_eq!(code, PANIC_EXIT_CODE, "{} {kind}: {log}", args[0]);
    for part in ["panicked at src/cmd/servers/test_panic.rs:", "wanted by a test", "exit code 70"] {
        assert!(log.contains(part), "{} {kind}: {part:?} is not in {log}", args[0]);
    }
}

#[test]
fn panic_in_any_task_ends_the_server() {
    let dir = tempfile::tempdir().expect("a directory");
    let dir = dir.path();
    let ports = free_ports(5);
    let coordinator = write(
        dir,
        "c1.yaml",
        &format!(
            "cluster: test\nname: c1\ndataDir: {}\nlisten: {{http: \"127.0.0.1:{}\", grpc: \
             \"127.0.0.1:{}\"}}\n",
            dir.join("c1").display(),
            ports[0],
            ports[1]
        ),
    );
    let coordinator = ["coordinator", "--insecure", "--config", &coordinator];
    for kind in ["task", "thread", "blocking"] {
        assert_ends(dir, &coordinator, "coordinator started", kind);
    }
    let prober = write(
        dir,
        "e1.yaml",
        &format!(
            "{NO_SELF_CHECK}\
             name: e1\ncoordinators: [\"127.0.0.1:{}\"]\ndataDir: {}\n",
            ports[1],
            dir.join("e1").display()
        ),
    );
    assert_ends(dir, &["prober", "--insecure", "--config", &prober], "prober started", "task");
    let modules = write(dir, "blackbox.yml", "modules: {http_2xx: {prober: http}}\n");
    let (file, listen) = (
        format!("--config.file={modules}"),
        format!("--web.listen-address=127.0.0.1:{}", ports[2]),
    );
    assert_ends(dir, &["blackbox", &file, &listen], "blackbox exporter started", "thread");
    let (data, http, grpc) =
        (dir.join("up").display().to_string(), ports[3].to_string(), ports[4].to_string());
    let up = ["up", "--data-dir", &data, "--http-port", &http, "--grpc-port", &grpc];
    assert_ends(dir, &up, "Ready in", "blocking");
}
