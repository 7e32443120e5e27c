# shellcheck shell=bash
# Tests the operator and the discovery on the installed chart. tests/kubernetes/run sources this file.

team_probe='{interval: 2s, timeout: 2s, target: "http://site.team.svc/"}'

test_references() {
    say "operator: each kind is applied, in any order"
    team apply -f tests/kubernetes/operator-resources.yaml
    expect_condition slo/site Ready 'False Refused .*no Probe "site"'
    expect_condition route/all Ready 'True Applied'
    object Probe site "$team_probe" | team apply --server-side -f -
    team wait -f tests/kubernetes/operator-resources.yaml --for=condition=Ready --timeout=180s
    team wait probe/site --for=condition=Up --timeout=180s
    [[ $(team get probes) =~ site\ +True\ +Applied\ +up\ +http://site ]] || fail "$(team get probes)"
    is_stored maintenance move '"start"' || fail "a single maintenance has no fixed start"

    say "operator: an invalid change keeps the previous version"
    team patch probe site --type=merge -p '{"spec": {"intervall": "3s"}}'
    expect_condition probe/site Ready 'False Invalid spec.intervall.*did you mean.*previous version'
    expect_condition probe/site Up Unknown
    team patch probe site --type=merge -p '{"spec": {"intervall": null, "target": "http://site.team.svc/gone"}}'
    expect_condition probe/site Up 'False Down'

    say "operator: a deletion waits for the resources that refer to it"
    team delete probe site
    expect_condition slo/site Ready 'False ReferenceDeleted Probe/site'
    team delete -f tests/kubernetes/operator-resources.yaml --wait=false
    await "the deletion of the probe" is_not_stored probe site
}

test_trust() {
    object Probe secret '{interval: 2s, timeout: 2s, target: "http://site.team.svc/", http: {auth: {bearer: {secretRef: shop-token}}}}' |
        team apply -f -
    say "operator: a trusted namespace reaches others, but not their secrets"
    in_release create secret generic shop-token --from-literal token=only-for-the-shop
    upgrade --wait --set 'operator.trustedNamespaces={team},operator.namespaces={team,shop}' \
        --set-json 'prober.secrets.shop-token={"secret": "shop-token", "key": "token", "namespaces": ["shop"]}'
    expect_condition probe/depends Ready 'True Applied'
    expect_condition scenario/hosts Ready 'True Applied'
    await "the refusal of a secret" is_stored probe secret 'may not be used in this namespace'
}

test_guides() {
    say "operator: the examples of the guides work"
    team apply -f - <<<"$(sed '/kind: Namespace/d; s/, namespace: shop//; s/500m/100m/' tests/kubernetes/shop.yaml)"
    example monitoring.yaml | team apply -f -
    expect_condition receiver/chat Notifies 'False ReceiverFails .*bind a Role'
    team create secret generic chat --from-literal url=http://site.team.svc/
    example secret-access.yaml | team apply -f -
    expect_condition probe/web Notifies 'True Routed'

    team create secret generic backup-push --from-literal "token=$(openssl rand -hex 16)"
    team patch role probity-secrets --type json -p '[{"op": "add", "path": "/rules/0/resourceNames/-", "value": "backup-push"}]'
    team create configmap probity-ca --from-literal \
        "ca.crt=$(team -n probity get configmap probity-authority -o 'jsonpath={.data.ca\.crt}')"
    tests/kubernetes/mkimage --busybox localhost/backup:test "$WORK/backup.tar" /usr/bin/curl=/bin/curl /bin/true=/bin/backup
    tests/kubernetes/cluster load "${cluster:?}" "$WORK/backup.tar"
    example backup.yaml | sed 's|image: .*|image: localhost/backup:test|' | team apply -f -
    expect_condition probe/backup Notifies 'True Routed'
    team create job now --from cronjob/backup
    expect_condition probe/backup Up True

    # A pod that ends at once would lose the requests that are still sent to it.
    team patch deployment web -p '{"spec": {"replicas": 2, "template": {"spec": {"terminationGracePeriodSeconds": 5}}}}'
    team rollout status deployment web --timeout=180s
    expect_condition probe/web Up True
    example pod-access.yaml | team apply -f -
    example game-day.yaml | team apply -f -
    expect_condition gameday/release-42 Passed 'True Passed'
    example drill.yaml | team apply -f -
    expect_condition drill/release-42 Finished 'True (Passed|Failed) .* would page'

    say "operator: the loss of a pod counts, even if it comes after the step's duration"
    team patch deployment web -p '{"spec": {"replicas": 1, "template": {"spec": {"terminationGracePeriodSeconds": 30}}}}'
    team rollout status deployment web --timeout=180s
    local pod='.items[] | select(.metadata.deletionTimestamp | not) | .status.podIP'
    object Probe pod "{target: 'http://$(team get pods -l app=web -o json | jq -r "$pod"):8080/', interval: 2s, timeout: 1s}" |
        team apply -f -
    expect_condition probe/pod Up True
    example game-day.yaml | sed 's/probe: web/probe: pod/; s/for: 1m/for: 10s/; s/release-42/last-pod/; /abortIf/d' | team apply -f -
    expect_condition gameday/last-pod Passed 'False Failed .*pod did not stay up'
    team delete probity,cronjobs --all
    team delete service,deployment web
}

test_discovery() {
    say "discovery: target ports, protocols and annotations"
    local quick='interval: 2s, timeout: 2s' source='role: service, refresh: 5s' label=__meta_kubernetes_service
    {
        object Probe tcp "{$quick, targets: {kubernetes: {$source}}, tcp: {}}"
        object Probe udp "{targets: {kubernetes: {$source}}, udp: {send: x}}"
        object Probe port "{targets: {kubernetes: {$source, ports: [admin]}}, tcp: {}}"
        object Probe annotated "{$quick,
            targets: {kubernetes: {$source, annotations: {probity.dev/probe: http}}, labels: [${label}_scheme, ${label}_path]},
            http: {url: '\$(target.labels.${label}_scheme)://\$(target.address)\$(target.labels.${label}_path)'}}"
    } | team apply -f -
    await "the TCP ports" has_targets tcp {named,numbered}.team.svc:8080 plain.team.svc:81 site.team.svc:80
    await "the UDP port" has_targets udp plain.team.svc:53
    await "the named port" has_targets port plain.team.svc:81
    await "the annotated Service" has_targets annotated http://site.team.svc:80/index.html
    team wait probe/tcp probe/annotated --for=condition=Up --timeout=180s
    team annotate service site probity.dev/probe-
    expect_condition probe/annotated Up 'Unknown TargetsHeld'
    team delete probe annotated
}

test_ingress() {
    say "discovery: a path that is left out does not count as up"
    local path=__meta_kubernetes_ingress_path
    team create ingress site --rule site.team.svc/=site:80 --rule site.team.svc/gone=site:80
    {
        object Probe hosts "{interval: 2s, timeout: 2s, targets: {kubernetes: {role: ingress}, labels: [$path]},
            http: {url: 'http://\$(target.address)\$(target.labels.$path)'}}"
        object Probe paths $'\n  interval: 2s\n  timeout: 2s'
        sed -n '/^### Each path of an Ingress/,/^```$/{/^  /p}' docs/how-to/probes-targets.md
    } | team apply -f -
    expect_condition probe/hosts Up 'Unknown TargetsLeftOut .*"/gone"'
    expect_condition probe/paths Up 'False Down'
    await "each path" has_targets paths http://site.team.svc/{,gone}
    team delete probe hosts paths
}

test_ownership() {
    say "operator: it changes only its own resources, and restores them"
    object Probe manual "$team_probe" | sed 's|probity.dev/|probity/|' | probity -n team apply -f -
    object Probe manual '{target: "http://other.team.svc/"}' | team apply -f -
    expect_condition probe/manual Ready 'False Conflict'
    team delete probe manual
    probity -n team delete probe port
    await "the restored probe" is_stored probe port probity.dev/owner
}

test_outages() {
    say "operator: no status stays true without the coordinators, or without the operator"
    local pod
    pod=$(kubectl -n probity get pods -l app.kubernetes.io/component=operator -o 'jsonpath={.items[0].metadata.name}')
    probity ca revoke "$pod"
    expect_condition probe/tcp Up 'Unknown Unreachable'
    expect_condition probe/tcp Ready 'Unknown Unreachable'
    kubectl -n probity scale deployment probity-operator --replicas=0
    expect_condition probe/tcp Ready 'Unknown OperatorStopped'

    say "operator: it finds what was deleted while it was down"
    team delete probe udp
    is_stored probe udp probity.dev/owner || fail "the probe was deleted without an operator"
    kubectl -n probity scale deployment probity-operator --replicas=1
    await "the late deletion" is_not_stored probe udp
    expect_condition probe/tcp Up 'True Up'
}

create_team
team apply -f tests/kubernetes/operator-services.yaml
team rollout status deployment site --timeout=180s
test_references
test_guides
test_discovery
test_ingress
test_ownership
test_outages
test_isolation
test_trust
kubectl delete crd scenarios.probity.dev
await "the deletion of the definition's resources" is_not_stored scenario own
kubectl create -f deploy/helm/probity/crds/scenarios.yaml
kubectl delete namespace team --wait=false
await "the deletion of the namespace's probes" is_not_stored probe tcp
is_stored probe manual http://site.team.svc/ || fail "the operator changed a probe that it does not own"
probity -n team delete probe manual
upgrade --set 'operator.namespaces={shop}'
