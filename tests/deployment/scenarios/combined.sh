# shellcheck shell=bash
# The setup and the backup's recipe on one host, in both orders and after an upgrade, with an Alertmanager that needs a password.

credentials='basic_auth: {username: prometheus, password: PASSWORD}'

step_the_host_is_prepared() {
  prepare_host
  save /etc/prometheus/web.yml "basic_auth_users: {prometheus: '$(htpasswd -nbB -C 4 prometheus PASSWORD | cut -d: -f2)'}"
  save /etc/default/prometheus-alertmanager 'ARGS=--web.config.file=/etc/prometheus/web.yml'
}

# Prometheus sends only to Alertmanager, and Steady has paged.
start_without_tocsin() {
  sudo systemctl disable --now rule-engine tocsin.socket tocsin || true
  sudo systemctl stop prometheus prometheus-alertmanager
  sudo rm -rf /etc/{tocsin,default/tocsin,cron.d/export} /var/lib/{tocsin,prometheus/alertmanager/*} /usr/lib/systemd/system/tocsin.* /var/tmp/revoked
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
  save /etc/prometheus/prometheus.yml "alerting: {alertmanagers: [{static_configs: [{targets: [alertmanager-0:9093]}], $credentials}]}"$'\n'
  sudo systemctl restart prometheus
  retry grep /pager /run/requests
}

# The recipe's excerpt omits the credentials that Prometheus already has.
add_the_backup_beside_alertmanager() {
  guide_configure_the_backup
  guide_set_the_flags
  guide_add_tocsin_to_prometheus
  sudo sed -i "/alertmanager-0/a \\      $credentials" /etc/prometheus/prometheus.yml
  guide_start_and_check
}

add_the_notifier() {
  guide_send_prometheus_s_alerts
  guide_monitor_tocsin
  guide_add_a_rule_engine
  guide_watch_a_cron_job
  guide_name_your_pagers
  guide_add_local_routes
}

set_missed() {
  save /etc/prometheus/rules.yml "$(rules "$1")"
  sudo systemctl reload prometheus
}

each_has_once() { received 1 "/local $1:Missed" && received 1 "/backup $1:Missed"; }

everything_works() {
  guide_test_the_receivers
  prints 'If Alertmanager does not page, tocsin does' tocsin check
  prints '1 watched' tocsin check
  retry is_forwarded Watchdog
  retry grep /ping/TOKEN /run/requests
  # No step has let Steady resolve, or page again.
  received 1 /pager

  sudo sed -i 's/^route:$/&\n  group_wait: 5s\n  group_interval: 15s/' /etc/tocsin/routes.yml
  curl -fsS -X POST localhost:9095/-/reload
  revoke_the_pagers_key
  set_missed 1
  retry each_has_once firing
  set_missed 0
  retry each_has_once resolved
  each_has_once firing
}

step_the_notifier_then_the_backup() {
  start_without_tocsin
  set_up_forwarding
  add_the_notifier
  guide_configure_the_backup
  guide_set_the_flags
  guide_start_and_check
  cmp /etc/default/tocsin /share/checkout/packaging/templates/default
  everything_works
}

step_the_backup_then_the_notifier() {
  start_without_tocsin
  set_up_forwarding
  add_the_backup_beside_alertmanager
  add_the_notifier
  everything_works
}

# The other files are the same in both releases. /share/bin/tocsin-old, if it exists, is the binary to upgrade from.
step_a_host_has_followed_the_setup_of_0_15() {
  local old=/share/bin/tocsin-old
  [ -e $old ] || old=/share/tocsin
  start_without_tocsin
  sudo cp -r /share/checkout/tests/deployment/host-0.15.0/. /etc
  sudo /share/checkout/packaging/setup.sh /share/checkout/packaging/templates
  sudo install -m 600 -o tocsin /share/checkout/tests/deployment/host-0.15.0/tocsin/tocsin.yml /etc/tocsin
  save /etc/tocsin/prometheus.yml "alerting: {alertmanagers: [{static_configs: [{targets: [alertmanager-0:9093]}], $credentials}]}"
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
  everything_works
}
