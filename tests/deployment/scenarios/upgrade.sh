# shellcheck shell=bash
# An upgrade of the deb from 0.12.0, in which dpkg managed two of the files, and ARGS had every flag.

command_line() { xargs -0 <"/proc/$(service_property MainPID)/cmdline"; }

step_the_old_package_forwards_with_edited_files() {
  start_fast_alertmanager
  sudo dpkg -i /share/tocsin-old.deb
  save /etc/tocsin/prometheus.yml 'alerting: {alertmanagers: [{static_configs: [{targets: ["alertmanager-0:9093"]}]}]}'
  save /etc/default/tocsin 'ARGS="--config.file=/etc/tocsin/prometheus.yml \
  --config.file=/etc/tocsin/jobs.yml \
  --heartbeat.url-file=/etc/tocsin/heartbeat.url"'
  sudo systemctl restart tocsin

  tocsin alert add BeforeUpgrade --tocsin.url=http://localhost:9095
  retry is_forwarded BeforeUpgrade
}

# dpkg has no terminal here, so a question would fail the step.
step_the_upgrade_keeps_the_files_the_flags_and_a_pending_alert() {
  local flags pid
  flags=$(command_line) pid=$(service_property MainPID)
  sudo sha256sum /etc/default/tocsin /etc/tocsin/* | tee edited
  sudo systemctl stop prometheus-alertmanager
  push Pending

  sudo dpkg -i /share/tocsin-1.deb
  sudo sha256sum --check edited
  [ ! -e /etc/tocsin/alertmanagers.yml ]
  [ "$(service_property MainPID)" != "$pid" ]
  [ "$(command_line)" = "$flags" ]

  resume_alertmanager
  retry is_forwarded Pending
}

step_a_user_must_join_the_group() {
  fails tocsin queues
  sudo usermod -aG tocsin user
  tocsin queues
}

step_the_recipes_apply_once_the_flags_have_moved() {
  sudo install -m 600 -o tocsin /usr/share/tocsin/templates/tocsin.yml /etc/tocsin
  sudo cp /usr/share/tocsin/templates/default /etc/default/tocsin
  guide_connect_a_switch
  guide_add_a_rule_engine
  guide_add_local_routes
}

step_a_purge_removes_every_file() {
  sudo dpkg --purge tocsin
  [[ ! -e /etc/tocsin && ! -e /etc/default/tocsin ]]
}
