# shellcheck shell=bash
# The first steps of each Kubernetes scenario: a cluster of one node. Alertmanager and the DNS server run outside it.

cluster=/share/checkout/tests/deployment/cluster
export KUBECONFIG=$cluster/kubeconfig.yml

show_logs() {
  sudo journalctl --lines=20 --output=cat --unit='kube*'
  sudo sh -c 'tail -n 20 /var/log/pods/*/*/*.log'
}

start() { sudo systemd-run --unit="$1" --same-dir --property=Restart=always "/share/bin/$1" "${@:2}"; }

import_image() { sudo ctr --namespace=k8s.io images import "$1"; }

image() { grep -o 'registry.example.org/.*' /share/checkout/examples/kubernetes-sidecar.yml; }

step_the_images_are_imported() {
  sudo cp $cluster/containerd.toml /etc/containerd/config.toml
  sudo install -D -t /etc/cni/net.d $cluster/pods.conflist
  sudo systemctl start docker
  docker build --file=/share/checkout/packaging/Dockerfile --tag="$(image)" /share/checkout
  docker save "$(image)" | import_image -
  sudo systemctl stop docker.socket docker
  import_image /share/prometheus.tar
  import_image /share/sleep.tar
}

step_the_cluster_starts() {
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=guest -keyout tls.key -out tls.crt
  echo test-token,admin,1,system:masters >tokens.csv
  start etcd --unsafe-no-fsync --heartbeat-interval=1000 --election-timeout=10000
  start kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address=10.99.0.1 --service-cluster-ip-range=10.96.0.0/24 \
    --tls-cert-file=tls.crt --tls-private-key-file=tls.key --token-auth-file=tokens.csv --enable-priority-and-fairness=false \
    --service-account-key-file=tls.crt --service-account-signing-key-file=tls.key --service-account-issuer=https://guest \
    --disable-admission-plugins=ServiceAccount,TaintNodesByCondition
  retry curl -fsS --insecure --oauth2-bearer test-token https://127.0.0.1:6443/readyz

  local flags=(--kubeconfig="$KUBECONFIG" --leader-elect=false --secure-port=0)
  start kube-controller-manager "${flags[@]}" --controllers=statefulset,endpointslice,persistentvolume-binder
  start kube-scheduler "${flags[@]}"
  start kubelet --kubeconfig="$KUBECONFIG" --config=$cluster/kubelet.yml --node-ip=10.99.0.1
  retry curl -fsS localhost:10248/healthz
  retry kubectl wait node/guest --for=condition=Ready --timeout=5m
  kubectl label namespace default pod-security.kubernetes.io/enforce=restricted
}

step_alertmanager_and_the_volumes_are_ready() {
  save /etc/default/prometheus-alertmanager 'ARGS=--cluster.label=monitoring/main'
  start_alertmanager
  sudo mkdir -p /srv/volume-{1..4}
  for number in {1..4}; do
    sed "s/NUMBER/$number/" $cluster/volume.yml
  done | kubectl create --validate=false -f -
}
