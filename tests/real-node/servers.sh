# shellcheck shell=bash
# Starts everything that runs outside the guest, on loopback. One API server is both management and target cluster.

API_SERVER='' REGISTRY=''

# One certificate serves the API server and the registry, on loopback and at the guest's forwarded address.
create_credentials() {
    local request=(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2)
    quietly "${request[@]}" -subj /CN=real-node-ca -keyout "$WORK/ca.key" -out "$WORK/ca.crt"
    quietly "${request[@]}" -subj /CN=real-node -keyout "$WORK/server.key" -out "$WORK/server.crt" \
        -CA "$WORK/ca.crt" -CAkey "$WORK/ca.key" \
        -addext "subjectAltName=IP:127.0.0.1,IP:$FORWARDED" -addext basicConstraints=CA:FALSE
    quietly openssl genrsa -out "$WORK/accounts.key" 2048
    ADMIN_TOKEN=$(openssl rand -hex 16)
    NODE_TOKEN=$(openssl rand -hex 16)
    cat >"$WORK/tokens.csv" <<END
$ADMIN_TOKEN,admin,admin,system:masters
$NODE_TOKEN,system:node:guest,guest,system:nodes
END
}

kubeconfig() { # address CA-file token
    jq -n --arg server "https://$1" --arg ca "$2" --arg token "$3" '{
        apiVersion: "v1", kind: "Config", "current-context": "test",
        clusters: [{name: "test", cluster: {server: $server, "certificate-authority": $ca}}],
        users: [{name: "test", user: {token: $token}}],
        contexts: [{name: "test", context: {cluster: "test", user: "test"}}]}'
}

apply() { quietly kubectl apply --server-side "$@"; }

start_kubernetes() {
    local clients peers
    allocate clients peers API_SERVER
    kubeconfig "$API_SERVER" "$WORK/ca.crt" "$ADMIN_TOKEN" >"$KUBECONFIG"
    start etcd etcd --data-dir "$WORK/etcd" --unsafe-no-fsync --listen-peer-urls "http://$peers" \
        --listen-client-urls "http://$clients" --advertise-client-urls "http://$clients"
    start kube-apiserver kube-apiserver --etcd-servers "http://$clients" \
        --bind-address 127.0.0.1 --secure-port "${API_SERVER#*:}" \
        --advertise-address "$FORWARDED" --endpoint-reconciler-type none --service-cluster-ip-range 10.96.0.0/24 \
        --tls-cert-file "$WORK/server.crt" --tls-private-key-file "$WORK/server.key" \
        --token-auth-file "$WORK/tokens.csv" --authorization-mode Node,RBAC \
        --service-account-issuer real-node --service-account-key-file "$WORK/accounts.key" \
        --service-account-signing-key-file "$WORK/accounts.key" --disable-admission-plugins ServiceAccount
    await 120 'The API server is ready' kubectl get --raw /readyz
    start kube-controller-manager kube-controller-manager --kubeconfig "$KUBECONFIG" --secure-port 0 --leader-elect=false \
        --node-monitor-grace-period 30s \
        --controllers deployment-controller,replicaset-controller,garbage-collector-controller,node-lifecycle-controller
}

start_registry() {
    allocate REGISTRY
    jq -n --arg address "$REGISTRY" --arg work "$WORK" '{
        version: "0.1", log: {level: "warn"},
        storage: {filesystem: {rootdirectory: "\($work)/registry"}, delete: {enabled: true}},
        http: {addr: $address, tls: {certificate: "\($work)/server.crt", key: "\($work)/server.key"}}}' >"$WORK/registry.json"
    start registry env OTEL_TRACES_EXPORTER=none registry serve "$WORK/registry.json"
    await 30 'The registry is ready' trusting crane catalog "$REGISTRY"
}

# Runs a Go program with the CA of this run.
trusting() { SSL_CERT_FILE=$WORK/ca.crt "$@"; }

# Pushes the chart, and the images that the guest knows as images.test/busybox:1 and images.test/pause:1.
fill_registry() {
    local layer=$WORK/layer applet
    mkdir -p "$layer/bin"
    cp "$IMAGE/initrd/bin/busybox" "$layer/bin"
    for applet in awk httpd sleep; do ln -s busybox "$layer/bin/$applet"; done
    tar -cf "$layer.tar" --owner 0 --group 0 -C "$layer" bin
    quietly trusting crane append --oci-empty-base -f "$layer.tar" -t "$REGISTRY/busybox:1"
    quietly trusting crane mutate "$REGISTRY/busybox:1" --set-platform linux/amd64 --env PATH=/bin
    quietly trusting crane mutate "$REGISTRY/busybox:1" --entrypoint /bin/sleep,86400 -t "$REGISTRY/pause:1"
    quietly helm package "$HERE/chart" -d "$WORK"
    quietly helm push "$WORK/app-1.0.0.tgz" "oci://$REGISTRY/charts" --ca-file "$WORK/ca.crt"
}

install_crds() {
    local folder crds
    for folder in "${TOOLS[@]}"; do
        for crds in "$folder"/*-crds; do
            [ ! -d "$crds" ] || apply -f "$crds"
        done
    done
    "$SOLAR_CONTROLLER" crds | apply -f -
    await 60 'The CRDs are established' kubectl wait crd --all --for=condition=Established --timeout=0
}

start_controllers() {
    local namespace storage source_health helm_health
    local flux=(env SSL_CERT_FILE="$WORK/ca.crt" RUNTIME_NAMESPACE=flux-system)
    for namespace in fleet flux-system apps; do quietly kubectl create namespace "$namespace"; done
    allocate storage source_health helm_health
    mkdir "$WORK/artifacts"
    start source-controller "${flux[@]}" source-controller --metrics-addr 0 --health-addr "$source_health" \
        --storage-path "$WORK/artifacts" --storage-addr "$storage" --storage-adv-addr "$storage"
    # Each scenario occupies a worker while Helm waits.
    start helm-controller "${flux[@]}" helm-controller --metrics-addr 0 --health-addr "$helm_health" --concurrent 10
    start solar-controller "$SOLAR_CONTROLLER" run --kubeconfig "$KUBECONFIG" --leader-elect=false \
        --registry-ca-file "$WORK/ca.crt" --health-bind-address off --metrics-bind-address off --debug-bind-address off
}

connect_target() {
    await 120 'The Target is ready' kubectl wait -n fleet target/edge --for=condition=Ready --timeout=0
    "$SOLAR_CONTROLLER" bootstrap fleet/edge --kubeconfig "$KUBECONFIG" --interval 10s | apply -f -
    start agent "$SOLAR_CONTROLLER" agent fleet/edge --kubeconfig "$KUBECONFIG" --management-kubeconfig "$KUBECONFIG"
}
