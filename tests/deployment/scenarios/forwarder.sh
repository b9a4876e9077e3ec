# shellcheck shell=bash
# The recipe for scripts, under cron and a timer, and how systemd supervises the service.

step_the_recipe_works() {
  start_fast_alertmanager
  prepare_host

  set_up_forwarding
  guide_watch_a_cron_job
  guide_use_a_systemd_timer
  guide_push_with_curl
  retry is_forwarded UploadFailed
}

step_the_forwarder_sends_its_heartbeat() { retry grep /ping/TOKEN /run/requests; }

step_a_stopped_service_cleans_up_and_pages() {
  sudo systemctl start --no-block export
  retry test -e /tmp/export.lock
  sudo systemctl stop export
  [ ! -e /tmp/export.lock ]
  retry received 1 '/pager firing:ExportFailed$'
  retry prints 'after SIGTERM' curl -fsS localhost:9093/api/v2/alerts
}

# Prints a file of the recipe for the job $1. Only names and times differ, so that all jobs can run at once, every minute.
copy_for() {
  local as_root=''
  [[ $1 != *UnderSu ]] || as_root="s/www-data/root/; s|/usr/local/bin/.*|su -s /bin/sh www-data -c '&'|"
  sed "s/ExportFailed/$1/; s/name: export/name: $1/; s/export-orders/& $1/; s/^0 3/* */; s/-k 1m 1h/-k 5s 20s/; s/27h/150s/; $as_root" "$2"
}

schedule() {
  local kind
  for kind; do
    save "/etc/cron.d/Cron$kind" "$(copy_for "Cron$kind" /etc/cron.d/export)"
    save "/etc/systemd/system/Timer$kind.service" "$(copy_for "Timer$kind" /etc/systemd/system/export.service)"
    save "/etc/systemd/system/Timer$kind.timer" $'[Timer]\nOnCalendar=minutely\nAccuracySec=1s'
    sudo systemctl start "Timer$kind.timer"
  done
}

# Succeeds if the pager has one notification of each broken job for each given status, and nothing else.
pager_has_only() {
  local status
  for status; do
    printf '/pager %s\n' "$status":{ExportFailed,{Cron,Timer}{Failed,Hung,Survives,UnderSu,Killed},ExpectedAlertMissing:{Cron,Timer}Missing}
  done | sort | diff - <(grep ^/pager /run/requests | sort)
}

step_a_failed_a_hung_a_killed_and_a_missing_job_each_page_once() {
  local job entries
  schedule Failed Hung Survives UnderSu Killed Healthy
  entries=$(for job in {Cron,Timer}{Failed,Hung,Killed,Healthy,Missing}; do copy_for "$job" /etc/tocsin/jobs.yml | tail -n +2; done)
  sudo tee -a /etc/tocsin/jobs.yml <<<"$entries"

  retry pager_has_only firing
  prints 'The database is locked' sudo journalctl --unit=TimerFailed --output=cat
  fails prints 'The database is locked' curl -fsS localhost:9093/api/v2/alerts
  prints '(timed out)' curl -fsS 'localhost:9093/api/v2/alerts?filter=alertname=CronSurvives'
}

step_the_next_success_resolves_each_page() {
  touch /var/tmp/repaired
  schedule Missing
  # The commands that survived keep these services running.
  sudo systemctl kill --signal=KILL Timer{Survives,UnderSu}.service
  sudo systemctl start export
  retry pager_has_only firing resolved
}

step_healthy_jobs_notify_no_one() {
  sleep 80 # one more run, and the group_interval
  pager_has_only firing resolved

  save /etc/tocsin/jobs.yml 'expected_alerts: []'
  sudo rm /etc/cron.d/{export,Cron*}
  sudo systemctl stop 'Timer*.timer'
}

step_the_jobs_user_cannot_read_secrets() {
  sudo -u www-data test -e /etc/tocsin/fallback.yml -a ! -r /etc/tocsin/fallback.yml -a ! -r /etc/tocsin/heartbeat.url
  fails sudo -u www-data curl -sS --unix-socket /run/tocsin/tocsin.sock localhost/-/ready
}

step_the_jobs_user_cannot_read_alerts() {
  prints 'usermod -aG tocsin' sudo -u www-data curl -sS localhost:9095/api/v2/alerts
  curl -fsS localhost:9095/api/v2/alerts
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

# Alertmanager is down, so only tocsin can carry the alert across the reboot.
step_a_timers_job_is_running() {
  sudo systemctl stop prometheus-alertmanager
  sudo rm /var/tmp/repaired
  save /etc/systemd/system/export.timer $'[Timer]\nOnActiveSec=1\nAccuracySec=1s'
  sudo systemctl start export.timer
  retry test -e /tmp/export.lock
}

step_after_a_reboot_the_interrupted_job_pages() {
  resume_alertmanager
  retry received 1 '/pager firing:ExportFailed$'
  retry prints 'after SIGTERM' curl -fsS localhost:9093/api/v2/alerts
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
