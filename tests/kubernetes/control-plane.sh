# shellcheck shell=bash
# Starts an API server without nodes, applies the chart, and runs Probity with the chart's rights.
# Sourced in new namespaces for the network, mounts and processes, so fixed ports are free.

# start NAME COMMAND...
start() {
    "${@:2}" >>"$WORK/$1.log" 2>&1 &
    echo $! >"$WORK/$1.pid"
    disown
}
stop() { kill -KILL "$(<"$WORK/$1.pid")"; }

# kubeconfig TOKEN
kubeconfig() {
    cat <<END
apiVersion: v1
kind: Config
clusters: [{name: test, cluster: {server: "https://127.0.0.1:6443", certificate-authority: $WORK/api/apiserver.crt}}]
users: [{name: test, user: {token: $1}}]
contexts: [{name: test, context: {cluster: test, user: test}}]
current-context: test
END
}

start_kubernetes() {
    ip link set lo up
    export KUBECONFIG=$WORK/admin.conf HOME=$WORK
    kubeconfig admin >"$KUBECONFIG"
    echo admin,admin,admin,system:masters >"$WORK/tokens"
    openssl ecparam -name prime256v1 -genkey -noout -out "$WORK/accounts.key"
    start etcd etcd --data-dir "$WORK/etcd" --unsafe-no-fsync --experimental-watch-progress-notify-interval 1s
    start apiserver kube-apiserver --etcd-servers=http://127.0.0.1:2379 --bind-address=127.0.0.1 \
        --advertise-address=127.0.0.1 --endpoint-reconciler-type=none --cert-dir="$WORK/api" \
        --authorization-mode=RBAC --token-auth-file="$WORK/tokens" --service-cluster-ip-range=10.96.0.0/16 \
        --service-account-issuer=test --service-account-{,signing-}key-file="$WORK/accounts.key" \
        --disable-admission-plugins=ServiceAccount --allow-privileged
    await "the API server is ready" kubectl get --raw /readyz
    start controllers kube-controller-manager --kubeconfig="$KUBECONFIG" --leader-elect=false --secure-port=0 \
        --controllers=clusterrole-aggregation,disruption
}

# The definitions of other projects, without their schemas: GROUP KIND...
foreign_definitions() {
    local kind
    for kind in "${@:2}"; do
        cat <<END
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: ${kind,,}s.$1, annotations: {api-approved.kubernetes.io: unapproved}}
spec:
  group: $1
  scope: Namespaced
  names: {kind: $kind, plural: ${kind,,}s}
  versions:
    - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
END
    done
}

render() { helm template probity deploy/helm/probity --namespace probity "$@"; }

apply_chart() {
    kubectl create namespace probity
    {
        foreign_definitions gateway.networking.k8s.io Gateway HTTPRoute
        foreign_definitions monitoring.coreos.com ServiceMonitor PrometheusRule
    } | kubectl create -f - -f deploy/helm/probity/crds
    render --no-hooks | kubectl apply -f -
    await "all kinds are served" kubectl get probity,pbdrills,pbstatuspages,httproutes,prometheusrules
}

start_operator() { KUBECONFIG=$WORK/operator.conf start operator "$PROBITY" operator --name test; }

start_probity() {
    local account=/run/secrets/kubernetes.io/serviceaccount
    mkdir -p $account
    in_release create token probity-coordinator >$account/token
    cp "$WORK/api/apiserver.crt" $account/ca.crt
    echo probity >$account/namespace
    kubeconfig "$(in_release create token probity-operator)" >"$WORK/operator.conf"
    "$PROBITY" ca init --dir "$WORK/tls" --coordinator c=127.0.0.1 --prober p --client operator=operator,chaos
    export PROBITY_SERVER=127.0.0.1:7601 PROBITY_TLS_DIR=$WORK/tls/operator
    cat >"$WORK/coordinator.yaml" <<END
{cluster: test, name: c, dataDir: $WORK/c, tls: {dir: $WORK/tls/c}, allowLoopback: true,
 listen: {http: "127.0.0.1:7600", grpc: "$PROBITY_SERVER"}, initialMembers: {c: "$PROBITY_SERVER"}, autoMembers: true,
 kubernetes: {serviceAccounts: {}, readSecrets: true}}
END
    cat >"$WORK/prober.yaml" <<END
{name: p, dataDir: $WORK/p, tls: {dir: $WORK/tls/p}, allowLoopback: true, coordinators: ["$PROBITY_SERVER"],
 selfCheck: {route: false, resolver: false}}
END
    KUBERNETES_SERVICE_HOST=127.0.0.1 KUBERNETES_SERVICE_PORT=6443 \
        start coordinator "$PROBITY" coordinator --config "$WORK/coordinator.yaml"
    start prober "$PROBITY" prober --config "$WORK/prober.yaml"
    start_operator
}
