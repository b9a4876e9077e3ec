# shellcheck shell=bash
# The backup's recipe with the deb, beside Debian's Prometheus and Alertmanager.

# The package replaces the installer.
sudo() {
  [ "$1" != packaging/install.sh ] || set -- dpkg -i /share/tocsin-1.deb
  command sudo "$@"
}

set_missed() {
  save /etc/prometheus/rules.yml "$(rules "$1")"
  sudo systemctl reload prometheus
}

step_prometheus_and_alertmanager_start() {
  sudo systemctl add-wants multi-user.target prometheus prometheus-alertmanager
  start_alertmanager
  start_prometheus
}

step_the_recipe_works() {
  set_up_forwarding
  guide_send_prometheus_s_alerts
  guide_name_your_pagers
  guide_add_a_backup
  received 1 '/backup firing:TocsinTestNotification'
  retry grep /ping/TOKEN /run/requests
}

# Adds the alert Owned, which fires if $1 is 1.
set_owned() {
  save /etc/prometheus/rules.yml "$(rules 0)"$'\n'"      - {alert: Owned, expr: vector($1) > 0}"
  sudo systemctl reload prometheus
}

owned() { sudo curl -fsS 'localhost:9095/api/v2/alerts?filter=alertname=Owned'; }

# A refused resolve would time out instead, so the last line counts the rejections.
step_prometheus_is_outside_the_group_and_resolves_its_own_alert_after_restarts() {
  fails prints tocsin id -nG prometheus
  set_owned 1
  retry prints '"Owned"' owned
  sudo systemctl restart tocsin prometheus
  retry prints '"Owned"' curl -fsS localhost:9090/api/v1/alerts

  local resolve
  resolve=$(owned | jq -c 'map({labels, endsAt: "2020-01-01T00:00:00Z"})')
  prints 'tocsin alert expire' sudo -u www-data curl -sS localhost:9095/api/v2/alerts --json "$resolve"
  prints '"Owned"' owned

  set_owned 0
  retry fails prints '"Owned"' owned
  curl -fsS localhost:9095/metrics | grep -x 'tocsin_pushes_rejected_total{code="400"} 1'
}

step_a_rejected_page_reaches_the_backup() {
  revoke_the_pagers_key
  set_missed 1
  retry received 1 '/backup firing:Missed'
}

step_an_upgrade_rejects_no_push_and_keeps_the_files() {
  local before
  before=$(service_property MainPID)
  sudo sha256sum /etc/default/tocsin /etc/tocsin/* | tee edited
  sudo dpkg -i /share/tocsin-2.deb &
  while [ -d /proc/$! ]; do
    push DuringUpgrade
    sleep 0.1
  done
  wait $!
  sudo sha256sum --check edited
  [ "$(service_property MainPID)" != "$before" ]
}

step_a_reinstallation_starts_the_service() {
  sudo dpkg -r tocsin
  fails push AfterRemoval
  sudo dpkg -i /share/tocsin-2.deb
  systemctl is-active tocsin
  sudo sha256sum --check edited
  retry tocsin check --wait=2m
  received 1 '/backup .*:Missed'
}

# 127.0.0.2 stands for any address that the default socket lacks.
listens_everywhere() {
  curl -fsS 127.0.0.2:9095/-/ready
  curl -fsS --unix-socket /run/tocsin/tocsin.sock localhost/-/ready
}

step_the_drop_in_opens_the_port_and_keeps_the_unix_socket() {
  fails curl -sS 127.0.0.2:9095/-/ready
  guide_open_the_port
  listens_everywhere
  retry tocsin check --wait=2m
}

step_after_a_reboot_the_incident_stays_open() {
  listens_everywhere
  retry tocsin check --wait=2m
  retry prints '"Missed"' curl -fsS localhost:9090/api/v1/alerts
  sleep 70 # the backup's group_interval
  received 0 /backup
}

step_the_backup_gets_the_resolve() {
  set_missed 0
  retry received 1 '/backup resolved:Missed'
}

step_a_disabled_service_stays_stopped() {
  sudo systemctl disable --now tocsin.socket tocsin
  sudo dpkg -i /share/tocsin-2.deb
  fails push AfterDisabling
}
