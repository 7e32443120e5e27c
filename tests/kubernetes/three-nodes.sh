# shellcheck shell=bash
# The step three_nodes of tests/kubernetes/run: default values on nodes without zone labels.

# The control plane's address in the cluster's own network, which outlasts each node.
PAGER_HOST=10.200.0.1

in_network() { tests/kubernetes/cluster run "${cluster:?}" "$@"; }

# is_spread COMPONENT
is_spread() {
    in_release get pods --selector "app.kubernetes.io/component=$1" -o json |
        jq -e '[.items[].spec.nodeName] | unique | length == 3'
}

# has_notification STATUS: whether the pager has got this about the probe web.
has_notification() {
    jq -es --arg status "$1" 'any(.status == $status and
        (.labels | .alertname == "ProbityProbeDown" and .probe == "web" and .severity == "page"))' "$WORK/pages"
}

# pin NAMESPACE DEPLOYMENT NODE
pin() {
    kubectl -n "$1" patch deployment "$2" -p "spec: {template: {spec: {nodeSelector: {kubernetes.io/hostname: $3}}}}"
    kubectl -n "$1" rollout status deployment "$2" --timeout 5m
}

# One node is much emptier than the others, so the scheduler prefers it.
install_without_zones() {
    local node
    kubectl label nodes --all topology.kubernetes.io/zone-
    pin kube-system coredns node2
    for node in node2 node3; do
        kubectl get node $node -o json | jq '.metadata.name as $node | .status.capacity | {
            apiVersion: "v1", kind: "Pod", metadata: {name: "ballast-\($node)"},
            spec: {nodeName: $node, terminationGracePeriodSeconds: 1, containers: [{
                name: "ballast", image: "localhost/pause:test", resources: {requests: {
                    cpu: "\(.cpu | tonumber * 400)m",
                    memory: "\(.memory | rtrimstr("Ki") | tonumber * 0.4 | floor)Ki"}}}]}}' |
            kubectl -n default apply -f -
    done
    helm install probity "$CHART" --namespace probity --create-namespace --wait --timeout 10m >/dev/null
    kubectl -n default delete pods ballast-node{2,3}
    await "each node has a coordinator" is_spread coordinator
    await "each node has a prober" is_spread prober
    await "three members vote" has_three_voters
}

watch_shop() {
    tests/kubernetes/cluster run "$cluster" python3 tests/kubernetes/pager.py $PAGER_HOST >"$WORK/pages" &
    # shellcheck disable=SC2034 # tests/kubernetes/run stops it.
    pager=$!
    kubectl apply -f tests/kubernetes/shop.yaml
    kubectl -n shop rollout status deployment/web --timeout 3m
    kubectl -n shop create secret generic pager --from-literal url=http://$PAGER_HOST:8080/
    kubectl -n shop create role pager --verb get --resource secrets --resource-name pager
    kubectl -n shop create rolebinding pager --role pager --serviceaccount probity:probity-coordinator
    {
        object Receiver pager '{webhook: {url: {secretRef: pager/url}}}'
        object Route pages '{receivers: pager, match: {severity: page}}'
        object Probe web '{target: "http://web.shop.svc/", interval: 2s, timeout: 2s, alerts: [{downFor: 20s}]}'
    } | kubectl -n shop apply -f -
    await "the probe is up" is_up
}

test_probers_only() {
    local invited='[.items[].status | select(.alive and .zone == "staging")] | length'
    probity invite --zone staging --pool 4 -o json </dev/null >"$WORK/invitation" 2>"$WORK/warnings"
    grep "works only inside its Kubernetes cluster" "$WORK/warnings" || fail "invite does not warn"
    kubectl create namespace staging
    kubectl label namespace staging pod-security.kubernetes.io/enforce=restricted
    kubectl -n staging create secret generic invitation --from-literal "token=$(jq -r .token "$WORK/invitation")"
    local join
    join=join.url=$(jq -r .url "$WORK/invitation"),join.secret=invitation
    expect_error "would remove the coordinators" upgrade --set "$join"
    helm install probity "$CHART" --namespace staging --skip-crds --wait --timeout 5m --set "$join,prober.replicas=2"
    [ "$(kubectl -n staging get deployments,statefulsets,services -o name)" = deployment.apps/probity-prober ] ||
        fail "the release has more than probers"
    await "two probers have joined" shows "$invited == 2" get probers
    kubectl -n staging rollout restart deployment/probity-prober
    kubectl -n staging rollout status deployment/probity-prober --timeout 3m
    await "their successors have joined" shows "$invited == 2" get probers
    await "they do not check the Service" \
        shows '.status.verdict == "down" and (tostring | contains("staging") | not)' get probe web -n shop
    helm uninstall probity --namespace staging
    probity ca revoke "$(jq -r .id "$WORK/invitation")" --with-probers </dev/null
    await "they are removed" probers_match_pods
}

test_cut_off_node() {
    local leader node survivor
    await "a member leads" shows 'any(.items[].status; .role == "leader")' get members
    leader=$(probity get members -o json </dev/null | jq -r '.items[].status | select(.role == "leader").name')
    node=$(in_release get pod "$leader" -o 'jsonpath={.spec.nodeName}')
    local -x MEMBER=$(((${leader##*-} + 1) % 3))
    survivor=$(in_release get pod "probity-coordinator-$MEMBER" -o 'jsonpath={.spec.nodeName}')
    pin kube-system coredns "$survivor"
    pin shop web "$survivor"
    in_network ip link set "$node" down
    await "the leader's $node is cut off" shows '.probers.alive | . == 2 or . == 3' status
    await "the probe is still up" is_up
    if has_notification firing >/dev/null; then fail "a healthy service was paged: $(<"$WORK/pages")"; fi
    kubectl -n shop scale deployment web --replicas 0
    await "the outage is paged" has_notification firing
    in_network ip link set "$node" up
    await "$node is back" kubectl wait "node/$node" --for condition=Ready
    await "three members vote" has_three_voters
    await "the operator sees the outage" kubectl -n shop wait probe/web --for condition=Up=false
}

test_deleted_namespace() {
    if has_notification resolved >/dev/null; then fail "the page was resolved during the outage"; fi
    kubectl delete namespace shop --wait=false
    await "the page of a deleted namespace is resolved" has_notification resolved
}

# has_ticket NAME true|false
has_ticket() { shows "any(.items[].status; .labels.alertname == \"$1\" and .state == \"firing\") == $2" get alerts -A; }

# Both warnings take two minutes, so they overlap.
test_warnings() {
    local operator
    has_ticket ProbitySharedNode false
    operator=$(in_release get pods --selector app.kubernetes.io/component=operator -o 'jsonpath={.items[0].metadata.name}')
    probity ca revoke "$operator" </dev/null
    pin probity probity-prober node1
    await "an operator without access is not ready" in_release wait "pod/$operator" --for condition=Ready=false
    await "the operator has a ticket" has_ticket ProbityOperatorDown true
    await "the shared node has a ticket" has_ticket ProbitySharedNode true
    await "status names the node" shows 'tostring | contains("node1 runs 4 of 4 probers")' status
    in_release delete pod "$operator"
    in_release rollout undo deployment/probity-prober
    await "the operator's ticket is resolved" has_ticket ProbityOperatorDown false
    await "the node's ticket is resolved" has_ticket ProbitySharedNode false
}

step_three_nodes() {
    [ "$(kubectl get nodes -o name | wc -l)" = 3 ] || fail "three_nodes needs a cluster with NODES=3"
    step_image
    install_without_zones
    watch_shop
    test_cut_off_node
    test_probers_only
    test_deleted_namespace
    test_warnings
}
