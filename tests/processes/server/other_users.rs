//! Without a login, another user of the host is a viewer, unless that user has the admin key.

use std::fs::{Permissions, set_permissions};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::process::Command;

use super::up::{Up, succeed};
use crate::harness::{CommandOutput, probity, skip};

const OTHER_USER: u32 = 4711;

fn run_as_other_user(up: &Up, args: &[&str], token: &str) -> CommandOutput {
    let mut command = Command::new(up.path("probity"));
    command.env_clear().env("PROBITY_SERVER", up.admin().server).env("PROBITY_TOKEN", token);
    command.args(args).current_dir(&up.dir).uid(OTHER_USER).gid(OTHER_USER);
    command.output().expect("probity runs").into()
}

#[test]
fn other_user_changes_resources_only_with_the_key() {
    if !nix::unistd::geteuid().is_root() {
        return skip("running a command as another user needs root");
    }
    let up = Up::new();
    // The other user may have no access to the build directory.
    std::fs::copy(probity(&[]).get_program(), up.path("probity")).expect("a copy");
    up.write("web.yaml", &up.probe("web"));
    for name in [".", "probity", "web.yaml"] {
        set_permissions(up.path(name), Permissions::from_mode(0o755)).expect("a new mode");
    }
    let _server = up.start(&[]);
    let apply = ["apply", "-f", "web.yaml"];

    let read = run_as_other_user(&up, &["get", "probes"], "");
    assert_eq!(read.code, 0, "{read:?}");
    for (args, token) in [(&apply[..], ""), (&apply[..], "wrong"), (&["halt", "lift"][..], "")] {
        let said = run_as_other_user(&up, args, token);
        assert_ne!(said.code, 0, "{said:?}");
        assert!(said.err.contains("PROBITY_TOKEN"), "{said:?}");
    }
    let applied = run_as_other_user(&up, &apply, &up.admin_key());
    assert_eq!(applied.code, 0, "{applied:?}");
    succeed(&up.admin(), &["get", "probe", "web"]);
}
