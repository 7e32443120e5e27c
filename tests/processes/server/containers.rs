//! Probity beside and inside containers, which the tests make from namespaces. No test here injects
//! a fault.

use std::process::Command;

use probity_test_support::{in_own_network, skip_without};

use crate::harness::cgroup::Cgroup;
use crate::harness::{CommandOutput, NO_SELF_CHECK, inside, probity};

/// Runs a script on a host with its own network, mounts and processes, and checks that it prints
/// each of the texts. In the script, `$0` is the program.
fn assert_prints(files: &[(&str, &str)], script: &str, expected: &[&str]) {
    in_own_network(|| {
        let dir = tempfile::tempdir().expect("a directory");
        for (name, text) in files {
            std::fs::write(dir.path().join(name), text).expect("a file");
        }
        let mut host = Command::new("timeout");
        host.args(["-sKILL", "120", "unshare", "--pid", "--kill-child", "--mount-proc"]);
        host.args(["sh", "-c", &format!("exec 2>&1\n{script}")]).current_dir(&dir);

        let said = CommandOutput::from(inside(host, &probity(&[])).output().expect("it runs"));

        expected.iter().for_each(|text| assert!(said.out.contains(text), "{text}: {said:?}"));
    });
}

#[test]
fn coordinators_of_a_prober_in_a_pod_are_protected() {
    if skip_without("dnsmasq") {
        return;
    }
    let config = format!("{NO_SELF_CHECK}dataDir: p\ncoordinators: ['10.9.0.1:7601', 'c2:7601']");
    // Only the pod has the configuration, the name server and the search domain.
    let pod = r#"
        ip link set lo up
        mount --bind resolv.conf /etc/resolv.conf
        mkdir config && mount -t tmpfs none config
        cp p.yaml config/data && ln -s "$PWD/config/data" config/p.yaml
        dnsmasq -C /dev/null --no-resolv --pid-file= --local=/test/ \
            --host-record=c2.svc.test,10.9.0.2
        exec -a probity sh -c 'touch ready; sleep 100; :' prober --config "$PWD/config/p.yaml""#;
    let script = r#"
        unshare --mount --net bash -e pod &
        until [ -e ready ]; do sleep 0.1; done
        for host in 1 2; do "$0" fault plan network.partition --to 10.9.0.$host:7601 --for 1s; done
        "$0" fault plan cpu.load --percent 1 --for 1s"#;
    let resolv_conf = "nameserver 127.0.0.1\nsearch svc.test\n";

    assert_prints(
        &[("p.yaml", &config), ("pod", pod), ("resolv.conf", resolv_conf)],
        script,
        &["10.9.0.1:7601 is a coordinator", "10.9.0.2:7601 is a coordinator", "by busy threads"],
    );
}

#[test]
fn plan_is_refused_without_the_cgroups_of_the_container() {
    let Some(cgroup) = Cgroup::create("docker-feed01234567", "128M") else { return };
    let script = format!(
        r#"
        unshare --net sh -c 'echo $$ > {}/cgroup.procs; touch ready; exec sleep 100' &
        until [ -e ready ]; do sleep 0.1; done
        "$0" fault plan memory.fill --size 1MiB --container feed01234567 --for 1s
        mount -t tmpfs none /sys/fs/cgroup
        "$0" fault plan memory.fill --size 1MiB --container feed01234567 --for 1s"#,
        cgroup.0.display()
    );

    assert_prints(&[], &script, &["by memory of a process", "needs the host's /sys/fs/cgroup"]);
}

#[test]
fn hint_for_ping_names_the_setting_of_a_pod() {
    let script = r#"
        export KUBERNETES_SERVICE_HOST=127.0.0.1
        setpriv --regid 65532 --clear-groups --bounding-set -net_raw --inh-caps -net_raw \
            "$0" probe ping://127.0.0.1"#;

    assert_prints(&[], script, &[r#""65532 65532"} to the pod's securityContext.sysctls"#]);
}
