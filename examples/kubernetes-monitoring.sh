#!/usr/bin/env bash
# Prints a PrometheusRule for each rule file (default: tocsin.rules.yml), and the dashboard as a ConfigMap for Grafana's
# sidecar. The first argument is a label that the `ruleSelector` of your Prometheus matches.
#
#   examples/kubernetes-monitoring.sh release=monitoring | kubectl apply -n monitoring -f -
set -euo pipefail
examples=$(dirname "$0")
if [[ ${1:-} != ?*=?* ]]; then
  echo "usage: $0 LABEL=VALUE [RULE_FILE...]" >&2
  echo "For kube-prometheus-stack, the label is release=NAME, with the name of the Helm release." >&2
  exit 2
fi
label=$1
shift
[ $# != 0 ] || set -- "$examples/tocsin.rules.yml"

# Nothing is printed until every file has been read, so that kubectl never applies a part.
manifests=
for file; do
  rules=$(sed 's/^./  &/' "$file")
  name=$(basename "$file")
  name=${name%%.*}
  [ "$name" = tocsin ] || name=tocsin-$name
  manifests+="apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: $name
  labels:
    ${label%%=*}: \"${label#*=}\"
spec:
$rules
---
"
done
dashboard=$(sed 's/^/    /' "$examples/grafana.json")

cat <<YAML
${manifests}apiVersion: v1
kind: ConfigMap
metadata:
  name: tocsin-dashboard
  labels:
    grafana_dashboard: "1"
data:
  tocsin.json: |
$dashboard
YAML
