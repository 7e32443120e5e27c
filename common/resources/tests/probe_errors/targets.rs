//! Errors in the target discovery of a probe.

use super::check;

#[test]
fn sources_of_targets() {
    check(
        "targets: {}\ntcp: {}",
        &["1:10: spec.targets: the source of the targets is missing (expected one of static, \
             httpSD, fileSD, dnsSRV, kubernetes, probers)"],
    );
    check(
        "targets: {static: [], fileSD: {files: [a.json]}}\ntcp: {}",
        &["1:31: spec.targets.fileSD: several sources of targets are given (keep one of static, \
             httpSD, fileSD, dnsSRV, kubernetes, probers)"],
    );
    check(
        "targets: {httpSD: {url: inventory}}\ntcp: {}",
        &["1:25: spec.targets.httpSD.url: invalid URL \"inventory\": expected http:// or \
             https:// and a host"],
    );
    check(
        "targets: {httpSD: {url: 'http://i/', refresh: 1s}}\ntcp: {}",
        &["1:47: spec.targets.httpSD.refresh: 1s is out of range (expected 5s to 1d)"],
    );
    check(
        "targets: {httpSD: {url: 'http://i/', auth: {}}}\ntcp: {}",
        &["1:44: spec.targets.httpSD.auth: expected exactly one way to authenticate (one of \
             bearer, basic)"],
    );
    check(
        "targets: {fileSD: {files: [../secrets/a.json, a.txt]}}\ntcp: {}",
        &[
            "1:28: spec.targets.fileSD.files[0]: invalid file name \"../secrets/a.json\": expected \
             a file in the coordinators' targetsDir, without a path; * stands for any text",
            "1:47: spec.targets.fileSD.files[1]: \"a.txt\" does not end in .json, .yml or \
             .yaml",
        ],
    );
    check(
        "targets: {fileSD: {files: []}}\ntcp: {}",
        &["1:27: spec.targets.fileSD.files: 0 entries are given (expected 1 to 100)"],
    );
    check(
        "targets: {dnsSRV: {names: [shop], servers: ['tls://1.1.1.1']}}\ntcp: {}",
        &[
            "1:28: spec.targets.dnsSRV.names[0]: invalid SRV name \"shop\": expected for example \
             _http._tcp.example.com",
            "1:45: spec.targets.dnsSRV.servers[0]: \"tls://1.1.1.1\": discovery supports only \
             udp:// and tcp://",
        ],
    );
    check(
        "targets: {kubernetes: {role: pod}}\ntcp: {}",
        &["1:30: spec.targets.kubernetes.role: \"pod\" is unknown (expected service, ingress, \
           httproute)"],
    );
    check(
        "targets: {kubernetes: {role: service, token: {secretRef: k8s}}}\ntcp: {}",
        &["1:46: spec.targets.kubernetes.token: token needs apiServer (inside the cluster, leave \
             it out: the service account is used)"],
    );
}

#[test]
fn keys_and_labels_of_found_targets() {
    let srv = "dnsSRV: {names: [_a._tcp.test]}";
    check(
        &format!("targets: {{{srv}, key: same}}\ntcp: {{}}"),
        &["1:49: spec.targets.key: \"same\" would be the same for every target (expected for \
             example $(target.address))"],
    );
    check(
        &format!("targets: {{{srv}, key: $(target.zone)}}\ntcp: {{}}"),
        &["1:49: spec.targets.key: $(target.zone) refers to nothing (a key is made of \
             $(target.address) and $(target.labels.NAME))"],
    );
    check(
        &format!("targets: {{{srv}, max: 10001}}\ntcp: {{}}"),
        &["1:49: spec.targets.max: \"10001\" is out of range (expected a whole number from 1 to \
             10000)"],
    );
    check(
        &format!("targets: {{{srv}, labels: [a-b]}}\ntcp: {{}}"),
        &["1:53: spec.targets.labels[0]: invalid label name \"a-b\": expected letters, digits \
             and _"],
    );
    check(
        &format!(
            "targets: {{{srv}, labels: [store]}}\ntcp: {{tls: {{serverName: \
             $(target.labels.zone).test}}}}"
        ),
        &["1:10: spec.targets: $(target.labels.zone) refers to a label that is not kept (kept: \
             store)"],
    );
    check(
        &format!(
            "targets: {{{srv}}}\ntcp: {{tls: {{serverName: $(target.labels.__meta_dns_name)}}}}"
        ),
        &["1:10: spec.targets: $(target.labels.__meta_dns_name) refers to a label that is not \
             kept (add it to `labels`; by default, labels that begin with __ are dropped)"],
    );
    check(
        &format!("targets: {{{srv}}}\ntcp: {{address: $(target.adress)}}"),
        &["1:10: spec.targets: $(target.adress) refers to nothing (a target has address, key and \
             labels)"],
    );
    check(
        &format!(
            "targets: {{{srv}, key: $(target.labels.__meta_dns_srv_record_target)}}\ntcp: \
             {{}}\nplacement: {{selector: {{matchLabels: {{region: $(target.labels.region)}}}}}}"
        ),
        &[],
    );
}
