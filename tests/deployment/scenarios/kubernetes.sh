# shellcheck shell=bash
# examples/kubernetes-sidecar.yml, unchanged.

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

step_the_recipe_works_under_the_restricted_profile() {
  rules 0 >rules.yml
  guide_apply_the_plain_manifests
  retry is_protected prometheus-1
  received 2 '/backup firing:TocsinTestNotification'
  retry grep /ping/TOKEN /run/requests
}

step_the_liveness_probe_passes_over_the_socket() {
  local probe
  read -ra probe <<<"$(kubectl get pod prometheus-0 --output=jsonpath='{.spec.containers[1].livenessProbe.exec.command[*]}')"
  [[ ${probe[*]} == *=unix:/* ]]
  kubectl exec prometheus-0 -c tocsin -- "${probe[@]}"
}

step_the_web_ui_works_over_a_port_forward() {
  timeout 600 kubectl port-forward prometheus-0 9095 &
  retry prints Steady curl -fsS localhost:9095/api/v1/groups
  kill $!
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
  sed 's|org/backup|org/edited|' /share/checkout/examples/kubernetes-sidecar.yml | kubectl apply -f -
  retry is_mounted tocsin-config/fallback.yml /edited
  retry drill_reaches /edited
  [ "$(kubectl get pods --output=jsonpath='{..restartCount}')" = '0 0 0 0' ]
}
