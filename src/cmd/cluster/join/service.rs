//! Starts the package's services for `join`.

use std::path::Path;
use std::process::Command;

use nix::sys::stat::{Mode, umask};
use nix::unistd::{User, getgid, getuid, setegid, seteuid};
use probity_rpc::access::Role;

use crate::Fail;
use crate::cmd::access::ca::write;
use crate::render::output::print_out;

/// The prober's unit reads this file. Only root may, because a proxy's URL can have a password.
const ENVIRONMENT: &str = "/etc/probity/prober.env";
/// The variables that have led this command to the server, in either case.
const KEPT_VARIABLES: [&str; 4] = ["HTTPS_PROXY", "HTTP_PROXY", "ALL_PROXY", "NO_PROXY"];

/// Whether systemd runs, and has a unit for this very program.
pub(super) fn is_installed() -> bool {
    let has_unit = |dir| Path::new(dir).join("systemd/system/probity-prober.service").exists();
    Path::new("/run/systemd/system").is_dir()
        && ["/usr/lib", "/lib", "/etc"].into_iter().any(has_unit)
        && std::env::current_exe().is_ok_and(|program| program == Path::new("/usr/bin/probity"))
}

/// Root acts as the user `probity` while this exists. That user owns the directory of the
/// certificates, and could lead root's writes elsewhere with a link.
pub(super) struct ServiceUser(());

impl ServiceUser {
    pub(super) fn assume() -> Result<ServiceUser, Fail> {
        let user = User::from_name("probity").ok().flatten();
        let user =
            user.ok_or_else(|| Fail::no("the user probity is missing: reinstall the package"))?;
        // The service must also read the files that root writes afterwards.
        umask(Mode::S_IWGRP | Mode::S_IWOTH);
        let assumed = setegid(user.gid).and_then(|()| seteuid(user.uid));
        assumed
            .map(ServiceUser)
            .map_err(|e| Fail::no(format!("cannot act as the user probity: {e}")))
    }
}

impl Drop for ServiceUser {
    fn drop(&mut self) {
        // If this fails, so does the next write.
        let _ = seteuid(getuid()).and_then(|()| setegid(getgid()));
    }
}

/// Starts the servers now, and at each boot.
pub(super) fn start(roles: &[Role]) -> Result<(), Fail> {
    let line = |name: String| {
        let value = std::env::var(&name).ok()?.replace('\\', r"\\").replace('"', r#"\""#);
        Some(format!("{name}=\"{value}\"\n"))
    };
    let names = KEPT_VARIABLES.into_iter().flat_map(|name| [name.to_owned(), name.to_lowercase()]);
    let environment: String = names.filter_map(line).collect();
    if !environment.is_empty() {
        write(Path::new(ENVIRONMENT), &environment, 0o600)?;
    }
    for unit in roles.iter().map(|role| format!("probity-{}", role.as_str())) {
        for verb in ["enable", "restart"] {
            let status = Command::new("systemctl").args(["--quiet", verb, &unit]).status();
            if !status.is_ok_and(|status| status.success()) {
                return Err(Fail::no(format!("cannot {verb} {unit}: see `journalctl -u {unit}`")));
            }
        }
        print_out!("Started the service {unit}; `journalctl -u {unit}` shows its log.");
    }
    Ok(())
}
