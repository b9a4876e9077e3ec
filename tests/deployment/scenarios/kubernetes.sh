# shellcheck shell=bash
# examples/kubernetes-sidecar.yml, unchanged, in a cluster of one node. Alertmanager and the DNS server run outside the cluster.

examples=/share/checkout/examples
cluster=/share/checkout/tests/deployment/cluster
export KUBECONFIG=$cluster/kubeconfig.yml

show_logs() {
  sudo journalctl --lines=20 --output=cat --unit='kube*'
  sudo sh -c 'tail -n 20 /var/log/pods/*/tocsin/*.log'
}

start() { sudo systemd-run --unit="$1" --same-dir --property=Restart=always "/share/bin/$1" "${@:2}"; }

import_image() { sudo ctr --namespace=k8s.io images import "$1"; }

is_protected() { kubectl exec "$1" -c tocsin -- /usr/bin/tocsin check --wait=2m; }

# Succeeds if the kubelet has written $2 to both pods' file $1.
is_mounted() { [ "$(sudo sh -c "grep -lF '$2' /var/lib/kubelet/pods/*/volumes/*/$1" | wc -l)" = 2 ]; }

set_missed() {
  kubectl patch configmap tocsin-rules --patch="$(rules "$1" | jq --raw-input --slurp '{data: {"rules.yml": .}}')"
  retry is_mounted tocsin-rules/rules.yml "vector($1) >"
  for pod in prometheus-{0,1}; do
    kubectl exec "$pod" -c prometheus -- kill -HUP 1
  done
}

step_the_images_are_imported() {
  local image
  image=$(grep -o 'registry.example.org/.*' $examples/kubernetes-sidecar.yml)
  sudo cp $cluster/containerd.toml /etc/containerd/config.toml
  sudo install -D -t /etc/cni/net.d $cluster/pods.conflist
  sudo systemctl start docker
  docker build --file=/share/checkout/packaging/Dockerfile --tag="$image" /share/checkout
  docker save "$image" | import_image -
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
  start kube-controller-manager "${flags[@]}" --controllers=statefulset,persistentvolume-binder
  start kube-scheduler "${flags[@]}"
  start kubelet --kubeconfig="$KUBECONFIG" --config=$cluster/kubelet.yml --node-ip=10.99.0.1
  retry curl -fsS localhost:10248/healthz
  retry kubectl wait node/guest --for=condition=Ready --timeout=5m
}

step_alertmanager_and_the_volumes_are_ready() {
  save /etc/default/prometheus-alertmanager 'ARGS=--cluster.label=monitoring/main'
  start_alertmanager
  sudo mkdir -p /srv/volume-{1..4}
  for number in {1..4}; do
    sed "s/NUMBER/$number/" $cluster/volume.yml
  done | kubectl create --validate=false -f -
}

step_the_recipe_works_under_the_restricted_profile() {
  kubectl label namespace default pod-security.kubernetes.io/enforce=restricted
  rules 0 >rules.yml
  guide_apply_the_plain_manifests
  retry is_protected prometheus-1
  received 2 '/backup firing:TocsinTestNotification'
  retry grep /ping/TOKEN /run/requests
}

step_a_rejected_page_reaches_the_backup_from_each_replica() {
  revoke_the_pagers_key
  set_missed 1
  retry received 2 '/backup firing:Missed'
}

step_a_deleted_pod_keeps_its_incident_open() {
  kubectl delete pod prometheus-0
  kubectl rollout status statefulset/prometheus
  retry is_protected prometheus-0
  retry prints Missed curl -fsS "$(kubectl get pod prometheus-0 --output=jsonpath='{.status.podIP}'):9090/api/v1/alerts"
  sleep 70 # the backup's group_interval
  received 2 '/backup .*:Missed'
  received 2 '/backup firing:TocsinTestNotification'
}

step_the_backup_gets_both_resolves() {
  set_missed 0
  retry received 2 '/backup resolved:Missed'
}

drill_reaches() {
  kubectl exec prometheus-0 -c tocsin -- /usr/bin/tocsin check --drill && grep "$1 firing:" /run/requests
}

step_a_changed_secret_applies_without_a_restart() {
  sed 's|org/backup|org/edited|' $examples/kubernetes-sidecar.yml | kubectl apply -f -
  retry is_mounted tocsin-config/fallback.yml /edited
  retry drill_reaches /edited
  [ "$(kubectl get pods --output=jsonpath='{..restartCount}')" = '0 0 0 0' ]
}
