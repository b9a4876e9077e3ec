# shellcheck shell=bash
# The whole setup on one host, in two orders and after an upgrade, with an Alertmanager that needs a password.

credentials='basic_auth: {username: prometheus, password: PASSWORD}'
own_entry="{static_configs: [{targets: [alertmanager-0:9093]}], $credentials}"

step_the_host_is_prepared() {
  prepare_host
  sudo mount -t tmpfs -o size=1m none /srv
  save /etc/prometheus/web.yml "basic_auth_users: {prometheus: '$(htpasswd -nbB -C 4 prometheus PASSWORD | cut -d: -f2)'}"
  save /etc/default/prometheus-alertmanager 'ARGS=--web.config.file=/etc/prometheus/web.yml'
}

# Prometheus sends only to Alertmanager, and Steady has paged.
start_without_tocsin() {
  sudo systemctl disable --now rule-engine tocsin.socket tocsin || true
  sudo systemctl stop prometheus prometheus-alertmanager
  sudo rm -rf /etc/{tocsin,default/tocsin,cron.d/export} /srv/full /var/lib/{tocsin,prometheus/alertmanager/*} /usr/lib/systemd/system/tocsin.* /var/tmp/revoked
  : | sudo tee /run/requests

  save /etc/prometheus/alertmanager.yml '
route:
  receiver: on-call
  group_by: [alertname]
  group_wait: 5s
  group_interval: 15s
  routes:
    - {matchers: [severity!=critical], receiver: chat}
receivers:
  - {name: chat}
  - {name: on-call, pagerduty_configs: [{routing_key: key, url: "http://hooks.example.org/pager"}]}'
  resume_alertmanager
  save /etc/prometheus/rules.yml "$(rules 0)"
  save /etc/prometheus/prometheus.yml "alerting: {alertmanagers: [$own_entry]}"$'\n'
  sudo systemctl restart prometheus
  retry grep /pager /run/requests
}

add_the_other_senders_and_local_routes() {
  guide_add_a_rule_engine
  guide_watch_a_cron_job
  guide_add_local_routes
}

set_missed() {
  save /etc/prometheus/rules.yml "$(rules "$1")"
  sudo systemctl reload prometheus
}

each_has_once() { received 1 "/local $1:Missed" && received 1 "/backup $1:Missed"; }

# Lets cron run the recipe's line as the failing job $1, and fills the rule engine's disk.
the_job_and_the_rule_engine_reach_alertmanager() {
  save /etc/cron.d/now "$(sed "s/ExportFailed/$1/; s/export-orders/& $1/; s/^0 3/* */" /etc/cron.d/export)"
  sudo fallocate --length 1m /srv/full
  retry is_forwarded "$1"
  retry is_forwarded DiskAlmostFull

  sudo rm /etc/cron.d/now /srv/full
  retry fails is_forwarded DiskAlmostFull
}

a_missed_page_reaches_the_local_route_and_the_backup() {
  guide_test_the_receivers
  prints PROTECTED tocsin check
  prints '1 watched' tocsin check
  retry is_forwarded Watchdog
  retry grep /ping/TOKEN /run/requests

  sudo sed -i 's/^route:$/&\n  group_wait: 5s\n  group_interval: 15s/' /etc/tocsin/routes.yml
  sudo systemctl reload tocsin
  revoke_the_pagers_key
  set_missed 1
  retry each_has_once firing
  set_missed 0
  retry each_has_once resolved
  each_has_once firing
}

step_the_setup_works() {
  start_without_tocsin
  set_up_forwarding
  guide_send_prometheus_s_alerts
  guide_monitor_tocsin
  add_the_other_senders_and_local_routes
  guide_name_your_pagers
  guide_add_a_backup
  cmp /etc/default/tocsin /share/checkout/packaging/templates/default

  # No step has let Steady resolve, or page again.
  received 1 /pager
  the_job_and_the_rule_engine_reach_alertmanager FirstFailed
}

# The spool would hide a job's 401, so the metrics must have none.
step_it_works_with_a_password_at_tocsin_too() {
  guide_require_a_password
  the_job_and_the_rule_engine_reach_alertmanager SecondFailed
  curl -fsS -u "tocsin:$(</etc/tocsin/password)" localhost:9095/metrics | grep -x 'tocsin_pushes_rejected_total{code="401"} 0'

  retry prints '"1"' curl -fsS 'localhost:9090/api/v1/query?query=up'
  a_missed_page_reaches_the_local_route_and_the_backup
  fails push WithoutPassword
}

step_the_backup_comes_first_and_tocsin_becomes_the_only_path() {
  start_without_tocsin
  set_up_forwarding
  guide_send_prometheus_s_alerts
  guide_name_your_pagers
  guide_add_a_backup
  add_the_other_senders_and_local_routes
  guide_only_to_tocsin

  received 1 /pager
  a_missed_page_reaches_the_local_route_and_the_backup
}

# The other files are the same in both releases. /share/bin/tocsin-old, if it exists, is the binary to upgrade from.
step_a_host_has_followed_the_setup_of_0_15() {
  local old=/share/bin/tocsin-old
  [ -e $old ] || old=/share/tocsin
  start_without_tocsin
  sudo cp -r /share/checkout/tests/deployment/host-0.15.0/. /etc
  sudo /share/checkout/packaging/setup.sh /share/checkout/packaging/templates
  sudo install -m 600 -o tocsin /share/checkout/tests/deployment/host-0.15.0/tocsin/tocsin.yml /etc/tocsin
  save /etc/tocsin/prometheus.yml "alerting: {alertmanagers: [$own_entry]}"
  sudo /share/checkout/packaging/install.sh $old

  save /etc/prometheus/prometheus.yml $'alerting: {alertmanagers: [{static_configs: [{targets: ["127.0.0.1:9095"]}]}]}\n'
  sudo systemctl reload prometheus
  guide_add_a_rule_engine
  save /etc/tocsin/jobs.yml 'expected_alerts: [{name: export, matchers: [alertname=ExportFailed], count_resolved: true, within: 27h}]'
  guide_test_the_receivers
}

is_protected_without_a_warning_about_settings() {
  retry prints PROTECTED tocsin check --wait=2m
  fails prints Configuration tocsin check
}

step_it_upgrades_with_no_edit() {
  sudo find /etc/default/tocsin /etc/tocsin -type f -exec sha256sum {} + | tee edited
  sudo /share/checkout/packaging/install.sh /share/tocsin
  sudo sha256sum --check edited
  is_protected_without_a_warning_about_settings
}

step_it_moves_over_by_the_changelogs_step() {
  guide_move_the_flags_into_tocsin_yml
  fails prints heartbeat xargs -0 -a "/proc/$(service_property MainPID)/cmdline"
  is_protected_without_a_warning_about_settings
  received 1 /pager
  a_missed_page_reaches_the_local_route_and_the_backup
}
