# shellcheck shell=bash
# The steps of tests/kubernetes/run that test the chart.

CHART=deploy/helm/probity
TWO_NODES=coordinator.config.kubernetes.allowSharedNode=true
: "${PROBITY:=}" "${cluster:=}"

upgrade() { helm upgrade probity "$CHART" --namespace probity --reuse-values --timeout 10m "$@" >/dev/null; }

step_image() {
    if [ -z "$PROBITY" ]; then
        cargo build --quiet --features kubernetes
        PROBITY=$PWD/target/debug/probity
    fi
    strip -o "$WORK/probity" "$PROBITY"
    local version
    version=$(sed -n 's/^appVersion: //p' "$CHART/Chart.yaml")
    [[ $("$PROBITY" --version) == *" $version"* ]] || fail "the chart's appVersion is not the program's"
    deploy/image/build --binary "$WORK/probity" --tag "localhost/probity:$version" --out "$WORK/image.tar"
    tests/kubernetes/cluster load "$cluster" "$WORK/image.tar"
}

install_with_probe() {
    kubectl apply -f tests/kubernetes/shop.yaml
    kubectl --namespace shop rollout status deployment/web --timeout 3m
    kubectl create namespace probity
    kubectl label namespace probity pod-security.kubernetes.io/enforce=restricted
    local began=$SECONDS
    # One prober for each of the two nodes.
    helm install probity "$CHART" --namespace probity --wait --timeout 10m --set prober.replicas=2 "$@"
    say "helm install took $((SECONDS - began)) s"
    probity apply -f - <<'END'
apiVersion: probity/v1
kind: Probe
metadata: {name: web, namespace: shop}
spec:
  target: http://web.shop.svc/
  interval: 2s
  timeout: 2s
  alerts: [{downFor: 10s, severity: page}]
END
    await "the probe is up" is_up
    say "from helm install to the first verdict: $((SECONDS - began)) s"
}

step_install() {
    install_with_probe --set $TWO_NODES
    await "three members vote" has_three_voters
    shows 'all(.items[].status; .httpAddress == .name + ".probity.svc:7600")' get members
    await "the common Service answers" shows '.probers.alive == 2' status --server probity:7601
    shows 'all(.items[]; tostring | test("node.:.node[12]"))' get probers
    are_probers_apart
}

are_probers_apart() { shows '[.items[].status.zone] | sort == ["zone1", "zone2"]' get probers; }
is_up() { shows '.status.verdict == "up"' get probe web -n shop; }
has_three_voters() { shows '[.items[].status | .votes and .reachable] == [true, true, true]' get members; }

# Whether Probity knows exactly the probers that have pods, and all of them are alive.
probers_match_pods() {
    local pods
    pods=$(in_release get pods --selector 'app.kubernetes.io/component in (prober,injector)' -o json |
        jq -c '[.items[].metadata | select(.deletionTimestamp == null).name] | sort')
    shows "([.items[].metadata.name] | sort) == $pods and all(.items[]; .status.alive)" get probers
}

# enrol_with ARGUMENT...: starts a prober on this host, with a token of `kubectl create token`.
enrol_with() {
    kubectl create token "$@" >"$WORK/token"
    timeout 60 tests/kubernetes/cluster run "$cluster" "${PROBITY:-target/debug/probity}" prober \
        --config "$WORK/prober.yaml" --service-account "$WORK"
}

step_access() {
    local forward account
    in_release get configmap probity-authority -o 'jsonpath={.data.ca\.crt}' >"$WORK/ca.crt"
    kubectl --namespace probity port-forward service/probity 7600 7601 >/dev/null 2>&1 &
    forward=$!
    await "a forwarded port has a valid certificate" \
        tests/kubernetes/cluster run "$cluster" curl --fail --cacert "$WORK/ca.crt" https://localhost:7600/readyz
    echo "{name: p, coordinators: ['localhost:7601'], dataDir: $WORK/data, tls: {dir: $WORK/tls}}" >"$WORK/prober.yaml"
    kubectl --namespace shop create serviceaccount probity-prober
    expect_error "shop:probity-prober may not enrol" enrol_with probity-prober -n shop --audience probity
    expect_error "probity:default may not enrol" enrol_with default -n probity --audience probity
    expect_error "Kubernetes rejects the token" enrol_with probity-prober -n probity
    expect_error "not bound to a pod" enrol_with probity-prober -n probity --audience probity
    kill "$forward"
    for account in authority coordinator prober operator; do
        [ "$(in_release auth can-i get secret/probity-authority \
            --as "system:serviceaccount:probity:probity-$account")" = no ] || fail "$account may read the root key"
    done
    expect_error "coordinator.replicas cannot change" upgrade --set coordinator.replicas=1
}

step_probers() {
    in_release scale deployment/probity-prober --replicas 3
    await "a third prober has enrolled" shows '.probers.alive == 3' status
    in_release scale deployment/probity-prober --replicas 2
    in_release delete pods --selector app.kubernetes.io/component=prober
    await "the probers of deleted pods are removed" probers_match_pods
    await "the probe is up" is_up
}

lose_volumes() {
    local member
    for member; do in_release delete --wait=false "pvc/data-probity-coordinator-$member"; done
    in_release delete "${@/#/pod/probity-coordinator-}"
}

# The first member is the one that forms a cluster.
step_volume() {
    local before
    before=$(probity get members -o json </dev/null | jq -c '[.items[].status.id]')
    lose_volumes 0
    await "one member is replaced" shows "$before - [.items[].status.id] | length == 1" get members
    await "three members vote" has_three_voters
    in_release rollout status statefulset/probity-coordinator --timeout 3m
    await "the probe is up" is_up
}

# The new values replace all coordinators and probers.
step_upgrade() {
    in_release create secret generic api --from-literal API_TOKEN.txt=0123456789abcdef
    upgrade --wait --set certificateLifetime=60s,podSecurityContext.runAsUser=1000680000 \
        --set-json 'prober.secrets={"api": {"secret": "api", "key": "API_TOKEN.txt", "namespaces": ["shop"]}}'
    in_release rollout status statefulset/probity-coordinator --timeout 5m
    await "three members vote" has_three_voters
    local namespace
    for namespace in shop stranger; do
        probity apply -n $namespace -f - <<'END'
apiVersion: probity/v1
kind: Probe
metadata: {name: api}
spec: {target: "http://web.shop.svc/", interval: 2s, timeout: 2s, http: {auth: {bearer: {secretRef: api}}}}
END
    done
    await "a probe uses the secret of its namespace" shows '.status.verdict == "up"' get probe api -n shop
    await "another namespace cannot use it" \
        shows '.status.verdict != "up" and (tostring | contains("secret_missing"))' get probe api -n stranger
    for namespace in shop stranger; do probity delete probe api -n $namespace </dev/null; done
}

step_renewal() {
    local pod
    in_release rollout restart deployment/probity-prober
    in_release rollout status deployment/probity-prober --timeout 3m
    await "the probers of the old pods are removed" probers_match_pods
    are_probers_apart
    for pod in probity-coordinator-{0,1,2} $(probity get probers -o json </dev/null | jq -r '.items[].metadata.name'); do
        await "$pod has renewed its certificate" \
            shows 'any(.items[]; .status.action == "renew")' audit --for "Certificate/$pod"
    done
}

step_account() {
    await "the probe is up" is_up
    shows '.runs.unexplained == 0 and .runs.good > 0' status
    shows '.items == []' get episodes -n shop
    shows '.items == []' get episodes -n default
    say "no alert has fired; runs: $(probity status -o json </dev/null | jq -c .runs)"
}

enable_injector() {
    kubectl label --overwrite namespace probity pod-security.kubernetes.io/enforce=privileged
    upgrade --wait --set injector.enabled=true,certificateLifetime=30d
    await "each node has a prober" shows '.probers.alive == 4' status
}

step_game_day() {
    enable_injector
    probity apply -f - <<'END'
apiVersion: probity/v1
kind: Scenario
metadata: {name: web-outage, namespace: shop}
spec:
  targets: {web: {pods: {matchExpressions: [{key: app, operator: In, values: [web, api]}], namespace: shop}}}
  steadyState: [{probe: web, verdict: up}]
  steps:
    - {name: pause, fault: process.pause, target: web, with: {process: httpd, container: web}, for: 20s}
  expect: [{probe: web, verdict: down, within: 20s, recoversWithin: 1m}]
END
    await "the pod is found" shows 'tostring | contains("shop/web-")' gameday plan web-outage -n shop
    probity gameday run web-outage -n shop --yes </dev/null
    shows '[.items[].status.labels | .alertname + " " + .probe] | unique == ["ProbityProbeDown web"]' \
        get episodes -n shop
    [[ $(kubectl -n shop describe pods) == *FaultInjected*process.pause* ]] || fail "the pod has no Event"
}

step_dns() {
    kubectl -n kube-system scale deployment coredns --replicas 0
    kubectl -n kube-system wait pods --selector k8s-app=kube-dns --for delete --timeout 2m
    local -x MEMBER
    for MEMBER in 0 1 2; do
        shows .committed halt
        probity halt lift </dev/null
    done
    kubectl -n kube-system scale deployment coredns --replicas 1
    kubectl -n kube-system rollout status deployment coredns --timeout 2m
    await "the probe is up" is_up
}

waits_for_certificate() { [[ $(kubectl -n shop get probe last -o wide) == *Unreachable*"issues its certificate"* ]]; }
has_refused_to_form() { [[ $(in_release logs probity-coordinator-0) == *"coordinator-2 belongs to cluster"* ]]; }

# Follows "Recover from the loss of most volumes" in docs/start/kubernetes.md.
step_restore() {
    apply_last_probe
    lose_volumes 0 1
    in_release delete pods --selector app.kubernetes.io/component=operator --wait=false
    await "two empty members form no second cluster" has_refused_to_form
    await "probers without a coordinator are not ready" \
        in_release wait pods --selector app.kubernetes.io/component=prober --for condition=Ready=false
    await "an operator without a certificate says so" waits_for_certificate
    local -x MEMBER=2
    probity backup /data/backup --stale --server localhost:7601 </dev/null
    in_release get configmap probity-coordinator -o 'jsonpath={.data.probity-coordinator-2\.yaml}' |
        sed 's|^dataDir:.*|dataDir: /data/restored|' | probity cluster restore /data/backup --config /dev/stdin
    upgrade --set coordinator.config.dataDir=/data/restored
    in_release delete pods --selector app.kubernetes.io/component=coordinator
    await "three members vote" has_three_voters
    await "the probers are back" probers_match_pods
    await "the probe is up" is_up
    shows 'tostring | contains("lost their volumes") | not' status
}

await_up_reason() {
    await "the Probe has the reason $1" kubectl -n shop wait probe/last --timeout 5s \
        --for "jsonpath={.status.conditions[?(@.type==\"Up\")].reason}=$1"
}

apply_last_probe() {
    kubectl -n shop apply -f - <<'END'
apiVersion: probity.dev/v1
kind: Probe
metadata: {name: last}
spec: {target: "http://web.shop.svc/", interval: 2s, timeout: 2s}
END
    await_up_reason Up
}

step_uninstall() {
    apply_last_probe
    helm get values probity --namespace probity -o json >"$WORK/values.json"
    helm uninstall probity --namespace probity
    await_up_reason OperatorStopped
    [ -z "$(kubectl get clusterroles,clusterrolebindings --selector app.kubernetes.io/name=probity -o name)" ] ||
        fail "rights remain after the removal"
    local install=(helm install probity "$CHART" --namespace probity --values "$WORK/values.json")
    expect_error "from an installation with more coordinators" "${install[@]}" --set coordinator.replicas=1
    "${install[@]}" --wait --timeout 10m >/dev/null
    await_up_reason Up
    await "the earlier probe is up" is_up
}

step_lost() {
    {
        object Receiver pager '{webhook: {url: "http://web.shop.svc/"}}'
        object Route pages '{receivers: pager, match: {severity: page}}'
        object Probe paging '{target: "http://web.shop.svc/", alerts: [{downFor: 1m}]}'
    } | kubectl -n shop apply -f -
    lose_volumes 0 1 2
    await "the loss pages" shows 'any(.items[].status; .labels.alertname == "ProbityStateLost" and
        .severity == "page" and .receivers[0].receiver == "pager")' get alerts -A
    [[ $(in_release get events) == *StateLost* ]] || fail "the loss has no Event"
    in_release annotate configmap probity-authority probity.dev/cluster-
    await "the accepted loss is over" shows 'tostring | contains("lost their volumes") | not' status
}

# In place of `install`: installs release 0.7.0, whose program is OLD_PROBITY, and upgrades it.
step_from_release() {
    git archive 03790376 deploy/helm | tar -x -C "$WORK"
    PROBITY=${OLD_PROBITY:?} CHART=$WORK/$CHART step_image
    local has_operator=true
    [[ $("$OLD_PROBITY" version) == *kubernetes* ]] || has_operator=false
    CHART=$WORK/$CHART install_with_probe --set operator.enabled=$has_operator
    upgrade --wait --set operator.enabled=true --set $TWO_NODES
    in_release rollout status statefulset/probity-coordinator --timeout 5m
    apply_last_probe
    helm show crds "$CHART" | kubectl apply --server-side --force-conflicts -f -
    await "the probers have zones" are_probers_apart
    step_account
}
