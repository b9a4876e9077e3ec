# shellcheck shell=bash
# The functions that the scenarios share. They run only in the guest.

[ -e /dev/commands ] || { echo "Run the scenarios with tests/deployment/run.py." >&2; exit 1; }
trap 'echo "Failed in ${FUNCNAME[*]:-}: $BASH_COMMAND" >&2' ERR
trap '[ $? = 0 ] || { uniq -c /run/requests; show_logs; }' EXIT

own_entry='{static_configs: [{targets: ["alertmanager-0:9093"]}]}'

show_logs() { sudo journalctl --boot --lines=40 --output=cat --unit='tocsin*'; }

step_the_guest_boots() { sudo systemctl is-system-running --wait; }

# Repeats a command until it succeeds, for up to 8m.
retry() {
  local deadline=$((SECONDS + 480)) output
  until output=$("$@" 2>&1); do
    [ $SECONDS -lt $deadline ] || { printf 'Timed out: %s\n%s\n' "$*" "$output" >&2; return 1; }
    sleep 3
  done
}

# Succeeds if a command succeeds and prints $1.
prints() {
  local output status=0
  output=$("${@:2}") || status=$?
  echo "$output"
  [[ $status = 0 && $output == *"$1"* ]]
}

# Unlike `!`, this ends the step if the command succeeds.
fails() { ! "$@"; }

# Succeeds if the mock has received exactly $1 requests that match $2 since the boot.
received() { [ "$(grep -c "$2" /run/requests)" = "$1" ]; }

# Prints a rule file. The alert Steady always fires, and Missed fires if $1 is 1.
rules() {
  cat <<YAML
groups:
  - name: test
    interval: 15s
    rules:
      - {alert: Steady, expr: vector(1), labels: {severity: critical}}
      - {alert: Missed, expr: vector($1) > 0, labels: {severity: critical}}
YAML
}

# Waits until Steady has paged, so that only later alerts need the backup.
revoke_the_pagers_key() {
  retry grep /pager /run/requests
  touch /var/tmp/revoked
}

start_alertmanager() {
  sudo cp /share/checkout/examples/compose/alertmanager/alertmanager.yml /etc/prometheus
  resume_alertmanager
}

# Starts an Alertmanager with short timers. Without the recipe's route, all jobs would share a group.
start_fast_alertmanager() {
  save /etc/prometheus/alertmanager.yml '
route:
  receiver: chat
  group_by: [team]
  group_wait: 5s
  group_interval: 15s
  routes:
    - {matchers: [severity=critical], receiver: on-call}
receivers:
  - {name: chat}
  - {name: on-call, webhook_configs: [{url: "http://hooks.example.org/pager"}]}'
  resume_alertmanager
}

resume_alertmanager() {
  sudo systemctl start prometheus-alertmanager
  retry curl -fsS -u prometheus:PASSWORD localhost:9093/-/ready
}

# Starts Prometheus with the rules of `rules 0`. It sends only to Alertmanager.
start_prometheus() {
  save /etc/prometheus/rules.yml "$(rules 0)"
  save /etc/prometheus/prometheus.yml "alerting: {alertmanagers: [$own_entry]}"$'\n'
  sudo systemctl restart prometheus
  retry curl -fsS localhost:9090/-/ready
}

# Provides what the recipes expect: the binary from `cargo install`, and a job.
prepare_host() {
  mkdir -p .cargo/bin
  ln -s /share/tocsin .cargo/bin
  sudo install /share/checkout/tests/deployment/job.sh /usr/local/bin/export-orders
}

# The steps of the setup that every host needs.
set_up_forwarding() {
  guide_install_the_service
  guide_connect_a_switch
  guide_list_your_alertmanagers
  guide_check_forwarding
}

# Edits the file $1 as the guide says, so that it contains $2.
save() {
  case $1 in
    '/etc/tocsin/tocsin.yml, additions') sudo python3 /share/checkout/tests/deployment/add_settings.py "${1%,*}" <<<"$2" ;;
    'alertmanager.yml, additions')
      grep '^    - ' <<<"$2" | sudo sed -i '/^  routes:$/r /dev/stdin' /etc/prometheus/alertmanager.yml
      sed -n '/^  - /p' <<<"$2" | sudo sed -i '/^receivers:$/r /dev/stdin' /etc/prometheus/alertmanager.yml
      sudo systemctl reload prometheus-alertmanager
      ;;
    '/etc/prometheus/prometheus.yml, additions')
      sudo sed -i /^rule_files/d "${1%,*}"
      sudo tee -a "${1%,*}" <<<"${2/rule_files:/$'rule_files:\n  - rules.yml'}"
      ;;
    *'.service, additions') grep '=' <<<"$2" | sudo sed -i '/^\[Service]$/r /dev/stdin' "${1%,*}" ;;
    # A reader keeps the entry for their own Alertmanagers.
    /etc/prometheus/prometheus.yml) printf '%srule_files: [rules.yml]\n' "$2" | sed "s/- static_configs.*alertmanager-1.*/- $own_entry/" | sudo tee "$1" ;;
    *) sudo tee "$1" <<<"$2" ;;
  esac
}

# Pushes the alert $1 to the service, without a retry.
push() { curl -fsS --max-time 300 localhost:9095/api/v2/alerts --json "[{\"labels\": {\"alertname\": \"$1\"}}]"; }

is_forwarded() { prints "\"$1\"" curl -fsS -u prometheus:PASSWORD localhost:9093/api/v2/alerts; }

service_property() { systemctl show tocsin --value --property="$1"; }
