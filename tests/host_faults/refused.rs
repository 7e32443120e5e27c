//! Faults that cannot or must not be injected are refused before the host is touched.

use crate::authority::Authority;
use crate::harness::run;
use crate::host::on_own_host;

#[test]
fn all_problems_are_shown_at_once() {
    on_own_host(|| {
        let refused = run(&[
            "fault",
            "run",
            "network.loss",
            "--to",
            "10.0.0.7:22",
            "--percent",
            "5%",
            "--interface",
            "eth7",
            "--for",
            "2h",
            "--watch",
            "db:x",
        ]);
        assert_eq!(refused.code, 2, "{}", refused.err);
        assert_eq!(
            refused.err.lines().collect::<Vec<_>>(),
            [
                "error: network.loss was rejected, and nothing was changed",
                "  --watch: invalid address \"db:x\": expected HOST:PORT, or HOST for pings",
                "  --for: the duration must be more than 0s and at most 1h",
                "  --interface: this host has no interface \"eth7\"; it has lo",
                "  --to: 10.0.0.7:22 is ssh, which faults leave alone so that users can reach the \
                 host: choose another port",
            ]
        );
    });
}

#[test]
fn doctor_supports_all_kinds_here() {
    on_own_host(|| {
        let authority = Authority::new();
        let doctor = run(&["fault", "doctor", "--test-authority", &authority.path()]);
        let has_systemd = std::path::Path::new("/run/systemd/system").exists();
        for kind in probity_scenario::host::KINDS {
            let line = doctor.out.lines().find(|line| line.starts_with(kind.name));
            let is_supported = line.is_some_and(|line| line.contains(" yes "));
            let expected = kind.name != "process.stop-unit" || has_systemd;
            assert_eq!(is_supported, expected, "{line:?}");
        }
        assert_eq!(doctor.code, if has_systemd { 0 } else { 1 });
    });
}
