//! Stops and starts units of systemd, with `systemctl`.

use std::io::{self, Error};
use std::process::Command;
use std::time::Duration;

use crate::lookup::select::{processes_in, protected_name};
use crate::wait::wait_until;

/// How long to wait for a systemd unit to begin its shutdown. If the shutdown has not begun by
/// then, the fault fails, and Probity makes sure that the unit runs. The shutdown itself may take
/// longer. This timeout must be shorter than the fault's lease.
const STOP_TIMEOUT: Duration = Duration::from_secs(4);
const START_TIMEOUT: Duration = Duration::from_secs(20);

/// Units that no fault may stop. Without them, people or Probity could not end the fault. All units
/// of systemd itself are protected too.
const PROTECTED: [&str; 7] =
    ["ssh", "sshd", "dbus", "probity", "networking", "NetworkManager", "init"];

fn systemctl(arguments: &[&str]) -> io::Result<String> {
    let output = Command::new("systemctl").args(arguments).output()?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned());
    }
    let reason = String::from_utf8_lossy(&output.stderr);
    Err(Error::other(reason.lines().next().unwrap_or("systemctl has failed").to_owned()))
}

/// Checks whether systemd runs on this host.
pub(crate) fn find_systemd() -> io::Result<()> {
    systemctl(&["show", "--property=Version"]).map(drop)
}

/// Whether a unit runs, or is about to.
pub(crate) fn is_running(unit: &str) -> io::Result<bool> {
    let state = systemctl(&["show", "--property=ActiveState", "--value", "--", unit])?;
    Ok(["active", "activating", "reloading"].contains(&state.as_str()))
}

/// Returns the unit names in the given properties of a unit, for example `"RequiredBy,BoundBy"`.
fn read_properties(unit: &str, properties: &str) -> io::Result<Vec<String>> {
    let names = systemctl(&["show", "--property", properties, "--value", "--", unit])?;
    Ok(names.split_whitespace().map(str::to_owned).collect())
}

/// All names of a unit, with its aliases.
pub(crate) fn names_of(unit: &str) -> io::Result<Vec<String>> {
    read_properties(unit, "Id,Names")
}

/// Checks that a service is running, is not protected, and is not needed by another running unit.
/// Returns the service's full name.
pub(crate) fn parse_unit(text: &str) -> Result<String, String> {
    let unit = if text.contains('.') { text.to_owned() } else { format!("{text}.service") };
    // Reject patterns such as `ss[h].service`, which systemctl would expand.
    let is_plain = |c: char| c.is_ascii_alphanumeric() || ":-_.@\\".contains(c);
    if !unit.ends_with(".service") || !unit.chars().all(is_plain) {
        return Err(format!("invalid unit {text:?}: expected one service, such as nginx.service"));
    }
    let cannot_look = |error| format!("cannot inspect {unit}: {error}");
    let id =
        read_properties(&unit, "Id").map_err(cannot_look)?.pop().unwrap_or_else(|| unit.clone());
    match find_obstacle(&id).map_err(cannot_look)? {
        Some(obstacle) => Err(format!("{unit} {obstacle}")),
        None => Ok(id),
    }
}

/// Says why a unit must not be stopped.
fn find_obstacle(unit: &str) -> io::Result<Option<String>> {
    let is_protected = |unit: &String| {
        let name = unit.split(['.', '@']).next().unwrap_or_default();
        PROTECTED.contains(&name) || name.starts_with("systemd") || name.starts_with("probity")
    };
    let has_protected_process = processes_in(unit).into_iter().find_map(protected_name).is_some();
    if has_protected_process || names_of(unit)?.iter().any(is_protected) {
        return Ok(Some("is protected: users and Probity need it to end the fault".to_owned()));
    }
    if !is_running(unit)? {
        return Ok(Some("is not running, so it cannot be stopped".to_owned()));
    }
    // systemd would stop these dependent units too, but would not restart them with the unit.
    for other in
        read_properties(unit, "RequiredBy,RequisiteOf,BoundBy,ConsistsOf,PropagatesStopTo")?
    {
        if is_running(&other)? {
            return Ok(Some(format!(
                "is needed by {other}, which would stay stopped: use process.pause instead"
            )));
        }
    }
    Ok(None)
}

fn change(action: &str, unit: &str, runs: bool, limit: Duration) -> io::Result<()> {
    systemctl(&[action, "--no-block", "--", unit])?;
    if wait_until(limit, || is_running(unit).is_ok_and(|is| is == runs)) {
        return Ok(());
    }
    Err(Error::other(format!("{unit} did not {action} within {} s", limit.as_secs())))
}

/// Stops a unit.
pub(crate) fn stop(unit: &str) -> io::Result<()> {
    change("stop", unit, false, STOP_TIMEOUT)
}

/// Starts a unit, unless it runs.
pub(crate) fn start(unit: &str) -> io::Result<()> {
    if is_running(unit)? { Ok(()) } else { change("start", unit, true, START_TIMEOUT) }
}

#[cfg(test)]
mod tests {
    #[test]
    fn patterns_and_other_kinds_of_units_are_refused() {
        for text in ["ss[h].service", "ss*", "sysinit.target", "a b"] {
            let error = super::parse_unit(text).expect_err(text);
            assert!(error.starts_with("invalid unit"), "{error}");
        }
    }
}
