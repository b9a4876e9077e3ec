# shellcheck shell=bash
# The forwarder's recipe with install.sh, and how systemd supervises the service.

step_the_recipe_works() {
  start_alertmanager
  mkdir -p .cargo/bin
  ln -s /share/tocsin .cargo/bin
  guide_forward_alerts_with_systemd
}

has_no_alerts() { [ "$(curl -fsS localhost:9093/api/v2/alerts)" = '[]' ]; }

step_the_cron_job_fires_with_its_output_and_resolves() {
  printf '#!/bin/sh\necho "The database is locked" >&2\nexit 1\n' | sudo tee /usr/local/bin/export-orders
  sudo chmod 755 /usr/local/bin/export-orders
  sudo sed -i 's/^0 3/* */' /etc/cron.d/export
  retry is_forwarded ExportFailed
  prints 'The database is locked' curl -fsS localhost:9093/api/v2/alerts

  sudo sed -i 's/exit 1/exit 0/' /usr/local/bin/export-orders
  retry has_no_alerts
  sudo rm /etc/cron.d/export
}

step_the_jobs_user_cannot_read_secrets() {
  sudo -u www-data test -e /etc/tocsin/fallback.yml -a ! -r /etc/tocsin/fallback.yml -a ! -r /etc/tocsin/heartbeat.url
  fails curl -sS --unix-socket /run/tocsin/tocsin.sock localhost/-/ready
}

has_restarted() { [ "$(service_property NRestarts)" -ge "$1" ]; }

# By default, systemd gives up after five startups in 10s.
step_tocsin_returns_once_an_invalid_file_is_repaired() {
  echo 'alerting: mistake' | sudo tee -a /etc/tocsin/prometheus.yml
  fails sudo systemctl restart tocsin
  push DuringFailure &
  retry has_restarted 6
  sudo sed -i /mistake/d /etc/tocsin/prometheus.yml
  wait $!
  retry is_forwarded DuringFailure
}

step_journalctl_filters_by_priority() {
  local log
  log=$(sudo journalctl --unit=tocsin --priority=warning --output=cat)
  [[ $log == *level=WARN* && $log == *prometheus.yml:* && $log != *level=INFO* ]]
}

step_a_hung_disk_causes_no_restart() {
  local before
  before=$(service_property MainPID)
  sudo bash -ec "$(declare -f push prints is_forwarded)
    trap 'fsfreeze --unfreeze /' EXIT
    fsfreeze --freeze /
    push OnHungDisk
    sleep 75
    prints 'not durable' curl -fsS 'localhost:9095/-/ready?verbose'
    is_forwarded OnHungDisk"
  [ "$(service_property MainPID)" = "$before" ]
}

step_a_hung_engine_is_restarted() {
  sudo timeout 180 python3 /share/checkout/tests/deployment/hang.py "$(service_property MainPID)"
  push AfterHang
  retry is_forwarded AfterHang
}

step_an_upgrade_restarts_tocsin_and_keeps_its_files() {
  local before
  before=$(service_property MainPID)
  echo '# edited' | sudo tee -a /etc/default/tocsin /etc/tocsin/*.yml
  sudo sha256sum /etc/default/tocsin /etc/tocsin/* | tee edited
  sudo /share/checkout/packaging/install.sh .cargo/bin/tocsin
  sudo sha256sum --check edited
  [ "$(service_property MainPID)" != "$before" ]
}

step_tocsin_accepts_alerts_while_alertmanager_is_down() {
  sudo systemctl stop prometheus-alertmanager
  sync
  # The host records each 200, and cuts the power while this loop runs.
  sudo setsid --fork bash -c "$(declare -f push)
    for number in {1..10000}; do push Cut\$number && echo Cut\$number; done | tee /run/accepted >/dev/accepted"
  retry grep -q Cut20 /run/accepted
}

has_every_accepted_alert() {
  local names
  names=$(curl -fsS localhost:9093/api/v2/alerts | jq -r '.[].labels.alertname') && fails grep -vxF "$names" /share/accepted
}

step_after_a_power_cut_every_accepted_alert_arrives() {
  grep -q Cut20 /share/accepted
  start_alertmanager
  retry has_every_accepted_alert
}
