# shellcheck shell=bash
# examples/kubernetes-forwarder.yml, unchanged, with a sender in another pod.

service_ip() { kubectl get service tocsin-forwarder --output=jsonpath='{.spec.clusterIP}'; }

step_the_recipe_works_under_the_restricted_profile() {
  guide_start_the_forwarder
  retry grep /ping/TOKEN /run/requests
}

step_the_service_rejects_a_push_without_the_password() {
  # Docker has left a policy that drops the traffic between pods.
  sudo iptables --policy FORWARD ACCEPT
  sudo ip route add 10.96.0.0/24 dev lan
  start kube-proxy --kubeconfig="$KUBECONFIG" --conntrack-max-per-core=0
  retry prints Unauthorized curl -sS --max-time 10 "$(service_ip):9095/api/v2/alerts" --json '[{"labels": {"alertname": "Anonymous"}}]'
}

step_another_pod_pushes_while_alertmanager_is_down() {
  sudo systemctl stop prometheus-alertmanager
  sed "s|SERVICE_IP|$(service_ip)|; s|IMAGE|$(image)|" /share/checkout/tests/deployment/cluster/sender.yml | kubectl create --validate=false -f -
  kubectl wait pod/sender --for=jsonpath='{.status.phase}'=Succeeded --timeout=5m
}

step_the_event_pages_after_tocsins_pod_was_deleted() {
  kubectl delete pod tocsin-forwarder-0
  kubectl rollout status statefulset/tocsin-forwarder
  received 0 /pager

  start_alertmanager
  retry received 1 /pager
  is_forwarded ExportFailed
}
