# shellcheck shell=bash
# The machine on which walkthroughs.rs follows the guides. It is sourced as the first process of new mount, network and
# PID namespaces, so nothing that it writes or starts outlives the test. TOCSIN, RULE_ENGINE, ALERTMANAGER, PROMETHEUS
# and VMALERT name the binaries, and ROOT the repository.

[ $$ = 1 ] || { echo "sandbox.sh needs its own namespaces" >&2; exit 1; }

work=$PWD
package=${ALERTMANAGER%/usr/bin/*}
unit=prometheus-alertmanager
service_user=65534
tocsin_pid=''
service_pid=''
prometheus_pid=''
rule_engine_pid=''
alertmanager_pids=()
has_peer=false
peer_pid=''
timers=(--delivery.confirm-interval=1s)
trap '[ $? = 0 ] || { set +x; tail -n 15 "$work"/*.log >&2; }' EXIT

mkdir layers
mount -t tmpfs none layers
for directory in etc usr; do
  mkdir layers/$directory{,-work}
  mount -t overlay none -o "lowerdir=/$directory,upperdir=$work/layers/$directory,workdir=$work/layers/$directory-work" /$directory
done
mount -t tmpfs none /run
mount -t tmpfs none /var/lib
mount -t tmpfs -o mode=755 none /var/spool

install_binary() {
  touch "$2"
  mount --bind "$1" "$2"
}
install_binary "$TOCSIN" /usr/local/bin/tocsin
install_binary "$ALERTMANAGER" /usr/bin/$unit
mkdir -p /usr/share/prometheus
cp -r "$package/usr/share/prometheus/." /usr/share/prometheus
COMPOSE=$(command -v docker-compose || true)
SHORT_TIMERS='--delivery.confirm-interval=1s --delivery.fallback-after=5s --prometheus.poll-interval=2s'
export HOME=$work PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY

# A cluster needs a private address to advertise.
ip link set lo up
ip address add 10.0.0.1/24 dev lo
ip route add default dev lo src 10.0.0.1
rm -f /etc/hosts
printf '%s\n' "127.0.0.1 localhost prometheus $HOSTNAME" '10.0.1.10 alertmanager-0' '10.0.1.11 alertmanager-1' \
  '10.0.1.1 prometheus-0' '10.0.1.10 prometheus-1' '10.0.0.20 hooks.example.org heartbeat.example.org' >/etc/hosts

# Repeats a command until it succeeds, for up to a minute.
retry() {
  local deadline=$((SECONDS + 60)) options=$- output=''
  set +x
  until "$@"; do
    [ $SECONDS -lt $deadline ] || { printf 'timed out: %s\n%s\n' "$*" "$output" >&2; return 1; }
    sleep 0.2
  done
  [[ $options != *x* ]] || set -x
}

# Succeeds if the response from URL $1 contains $2.
shows() { [[ $(curl -sf "$1") == *"$2"* ]]; }

save() {
  # An excerpt of a file in the repository must match it.
  if [[ $1 == examples/* ]]; then
    if tail -n +2 <<<"$2" | grep . | grep -vxFf "$ROOT/$1" >&2; then return 1; fi
    return
  fi
  # The rehearsal shows only the route and the receiver that it adds.
  if [ "$1" = 'alertmanager.yml, additions' ]; then
    cp paging.yml before.yml
    sed -e '/^  routes:$/r '<(grep '^    - ' <<<"$2") -e '/^receivers:$/r '<(grep '^  - ' <<<"$2") before.yml >paging.yml
    return
  fi
  [ "$1" != "Alertmanager's web.yml" ] || { change_alertmanagers_password "$2"; return; }
  if [ "$1" = '/etc/tocsin/tocsin.yml, additions' ]; then
    python3 "$ROOT/tests/deployment/add_settings.py" "${1%,*}" <<<"$2"
    return
  fi
  if [ "$1" = '/etc/prometheus/prometheus.yml, additions' ]; then
    sed -i /^rule_files/d "${1%,*}"
    printf %s "${2/rule_files:/$'rule_files:\n  - rules.yml'}" >>"${1%,*}"
    return
  fi
  if [[ $1 == *'.service, additions' ]]; then
    grep '=' <<<"$2" | sed -i '/^\[Service]$/r /dev/stdin' "${1%,*}"
    return
  fi
  mkdir -p "$(dirname "$1")"
  printf %s "$2" >"$1"
  # The guides show only the part of a running Prometheus's file that changes.
  if [ "$1" = /etc/prometheus/prometheus.yml ] && [ -n "$prometheus_pid" ]; then
    printf '%s\n' 'global: {evaluation_interval: 1s}' 'rule_files: [rules.yml]' >>"$1"
    kill -HUP "$prometheus_pid"
  fi
}

stop() {
  kill "$1"
  wait "$1"
}

# Runs the server in the background. It replaces the previous one where a guide shows variants of one command. A reader
# would also wait for the next read of the notification logs.
tocsin() {
  [[ $1 == --* ]] || { command tocsin "$@"; return; }
  [[ $* != *--delivery.@(confirm|pagers)* ]] || set -- "$@" "${timers[@]}"
  [ -z "$tocsin_pid" ] || stop "$tocsin_pid"
  : >"$work/tocsin.log"
  /usr/local/bin/tocsin "$@" 2>>"$work/tocsin.log" &
  tocsin_pid=$!
  retry grep -q 'Server is ready' "$work/tocsin.log"
}

sudo() {
  [ "$1" != -u ] || set -- setpriv --reuid="$2" --regid="$2" --init-groups "${@:3}"
  "$@" || return
  # A script cannot call this file's systemctl.
  [ "$1" != packaging/install.sh ] || start_tocsin_service
}

# Prints the values of a key in tocsin's installed units, and in the socket's drop-ins.
unit_value() (
  shopt -s nullglob
  sed -n "s/^$1=//p" /usr/lib/systemd/system/tocsin.{service,socket} /etc/systemd/system/tocsin.socket.d/*.conf
)

# Runs the installed unit's command as its user and on its sockets. systemd's own parser reads /etc/default/tocsin.
start_tocsin_service() {
  local variables start addresses
  mkdir -p "$work/.config/environment.d"
  # Unlike a unit, this generator ignores an empty value.
  sed 's/^\w*=$/&" "/' /etc/default/tocsin >"$work/.config/environment.d/tocsin.conf"
  variables=$(XDG_CONFIG_HOME=$work/.config /usr/lib/systemd/user-environment-generators/30-systemd-environment-d-generator)
  read -ra start < <(sh -euc "$(unit_value Environment); $variables; echo $(unit_value ExecStart)")
  ! grep -q '^[^#]*delivery.pagers' /etc/{default/tocsin,tocsin/tocsin.yml} || read -ra start <<<"${start[*]} $SHORT_TIMERS"
  # An empty value clears the list.
  mapfile -t addresses < <(unit_value ListenStream | tac | sed '/^$/,$d' | tac)

  [ ! -e /etc/tocsin/password ] || echo "user = tocsin:$(</etc/tocsin/password)" >"$work/.curlrc"

  [ -z "$tocsin_pid" ] || stop "$tocsin_pid"
  systemd-socket-activate "${addresses[@]/#/--listen=}" setpriv --reuid=tocsin --regid=tocsin --init-groups "${start[@]}" 2>>"$work/service.log" &
  tocsin_pid=$!
  retry shows 127.0.0.1:9095/-/ready OK
  chgrp "$(unit_value SocketGroup)" "${addresses[0]}"
  chmod "$(unit_value SocketMode)" "${addresses[0]}"
  [ $has_peer = false ] || start_peer "${start[@]}"
}

# Runs the service's command on the pair's other host, which shares the Alertmanagers' network.
start_peer() {
  [ -z "$peer_pid" ] || stop "$peer_pid"
  ip netns exec alertmanagers systemd-socket-activate --listen=9095 "${@/=\/var\/lib\/tocsin/=$work/peer}" 2>>"$work/peer.log" &
  peer_pid=$!
  retry shows prometheus-1:9095/-/ready OK
}

# Runs the command of the setup's unit, as an unprivileged user with the unit's groups and variables.
start_rule_engine_service() {
  local file=/etc/systemd/system/rule-engine.service
  [ -z "$rule_engine_pid" ] || kill "$rule_engine_pid"
  setpriv --reuid=$service_user --regid=$service_user --groups="$(sed -n 's/^SupplementaryGroups=//p' $file)" \
    sh -c "exec env $(sed -n 's/^Environment=//p' $file) $(sed -n 's/^ExecStart=//p' $file)" 2>"$work/rule-engine.log" &
  rule_engine_pid=$!
}

# Prints a part of the service tocsin in the Compose example, as Compose resolves it. $1 is a Python expression.
compose_value() {
  "$COMPOSE" --file="$ROOT/examples/compose/compose.yml" config --format=json |
    python3 -c "import json, sys; service = json.load(sys.stdin)['services']['tocsin']; print($1)"
}

# Runs the Compose service's flags and files in a plain process. tests/deployment has a real Docker engine.
docker() {
  local flags
  case $* in
    'compose up -d')
      read -ra flags <<<"$(compose_value "*service['command']") ${SHORT_TIMERS#* }"
      flags=("${flags[@]/=\/etc\//=}")
      tocsin "${flags[@]/=\/data/=data}"
      ;;
    'compose exec prometheus kill -HUP 1') kill -HUP "$prometheus_pid" ;;
    'compose exec tocsin '*) "${@:4}" ;;
    *) return 1 ;;
  esac
}

# Stands in for systemd. For Alertmanager, it runs the last ExecStart of Debian's unit and its drop-ins as an unprivileged user.
systemctl() {
  [[ $* != *' rule-engine' ]] || { start_rule_engine_service; return; }
  [[ $1 != @(daemon-reload|enable) ]] || return 0
  [ "$*" != "reload prometheus" ] || { kill -HUP "$prometheus_pid"; return; }
  [[ $* != restart*' tocsin' ]] || { start_tocsin_service; return; }
  [ "$*" = "restart $unit" ]
  [ -z "$service_pid" ] || stop "$service_pid"
  local start
  start=$(shopt -s nullglob; sed -n 's/^ExecStart=//p' "$package"/usr/lib/systemd/system/$unit.service /etc/systemd/system/$unit.service.d/*.conf | tail -n 1)
  (cd / && ARGS='' exec setpriv --reuid=$service_user --regid=$service_user --clear-groups sh -c "exec $start") 2>>"$work/service.log" &
  service_pid=$!
  retry shows localhost:9093/-/ready OK
}

# The guides use ssh only to stop an Alertmanager.
ssh() {
  [ "${*:2}" = "sudo systemctl stop $unit" ]
  stop "${alertmanager_pids[${1#alertmanager-}]}"
}

vmalert() { "$VMALERT" "$@" -evaluationInterval=3s 2>"$work/vmalert.log" & }

# Starts Prometheus with the guide's file, and waits until it has discovered each of the given Alertmanagers.
prometheus_finds() {
  "$PROMETHEUS" --config.file=/etc/prometheus/prometheus.yml --storage.tsdb.path="$work/tsdb" 2>"$work/prometheus.log" &
  for address; do
    retry shows localhost:9090/api/v1/alertmanagers "http://$address/api/v2/alerts"
  done
}

notifications_of() { grep -c "\"alertname\":\"$1\"" "$work/webhook.log"; }

# Succeeds if the backup was sent a fallback page for the alert $1, whose reason contains $2.
paged() { grep '"fallback":true' "$work/webhook.log" | grep "\"alertname\":\"$1\"" | grep "\"fallback_reason\":\"[^\"]*$2" >/dev/null; }

# The webhook receiver logs one line per notification, and the address of each heartbeat. It rejects PagerDuty's requests.
python3 -u -c '
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

class Handler(BaseHTTPRequestHandler):
    def respond(self, status):
        self.send_response(status)
        self.end_headers()

    def do_GET(self):
        if self.path == "/ping/TOKEN":
            print(f"heartbeat from {self.client_address[0]}\n", end="")
        self.respond(200)

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"])).decode().strip()
        if self.path == "/revoked":
            return self.respond(403)
        print(body + "\n", end="")
        self.respond(200)
        if self.path == "/chat":
            self.wfile.write(b"ok")

ThreadingHTTPServer(("hooks.example.org", 80), Handler).serve_forever()
' >"$work/webhook.log" 2>/dev/null &
retry curl -sf hooks.example.org

# Two Alertmanagers. They get their own network namespace, so that tocsin can listen on port 9093 of all interfaces.
with_alertmanagers() {
  ip netns add alertmanagers
  ip link add local type veth peer name remote netns alertmanagers
  ip address add 10.0.1.1/24 dev local
  ip link set local up
  ip -n alertmanagers link set remote up
  ip -n alertmanagers link set lo up
  ip -n alertmanagers route add default dev remote
  save paging.yml '
route:
  receiver: chat
  group_by: [alertname]
  group_wait: 0s
  group_interval: 1s
  routes:
    - {matchers: [severity=critical], receiver: on-call}
receivers:
  - {name: chat, slack_configs: [{api_url: "http://hooks.example.org/chat"}]}
  - {name: on-call, pagerduty_configs: [{routing_key: key, url: "http://hooks.example.org/revoked"}]}
'
  touch alertmanager-web.yml
  for index in 0 1; do
    ip -n alertmanagers address add 10.0.1.1$index/24 dev remote
    ip netns exec alertmanagers $unit --config.file=paging.yml --storage.path="$work/alertmanager-$index" \
      --web.listen-address=10.0.1.1$index:9093 --cluster.listen-address=10.0.1.1$index:9094 --cluster.peer=10.0.1.10:9094 \
      --web.config.file=alertmanager-web.yml 2>"$work/alertmanager-$index.log" &
    alertmanager_pids+=($!)
    retry shows alertmanager-$index:9093/-/ready OK
  done
}

# A Prometheus that sends to them.
with_prometheus() {
  with_alertmanagers
  save /etc/prometheus/rules.yml 'groups: [{name: all, rules: [{alert: LowDisk, expr: vector(1), labels: {severity: warning}},
    {alert: DiskFull, expr: vector(0) > 1, labels: {severity: critical}}]}]'
  save /etc/prometheus/prometheus.yml '
rule_files: [rules.yml]
alerting: {alertmanagers: [{static_configs: [{targets: ["alertmanager-0:9093", "alertmanager-1:9093"]}]}]}
'
  "$PROMETHEUS" --config.file=/etc/prometheus/prometheus.yml --storage.tsdb.path="$work/tsdb" --rules.alert.resend-delay=5s \
    2>"$work/prometheus.log" &
  prometheus_pid=$!
  retry shows localhost:9090/-/ready Ready
}

# The same, with tocsin in Prometheus's list.
with_tocsin_listed() {
  with_prometheus
  save /etc/prometheus/prometheus.yml \
    $'alerting: {alertmanagers: [{static_configs: [{targets: ["alertmanager-0:9093", "alertmanager-1:9093", "127.0.0.1:9095"]}]}]}\n'
}

before_choosing() { with_tocsin_listed; }

after_choosing() { tocsin check --drill --wait=2m; }

before_trial() {
  with_tocsin_listed
  read -ra timers <<<"$SHORT_TIMERS"
}

# Succeeds if the check passes, and does not mention $1.
passes_without() { output=$(tocsin check) && [[ $output != *"$1"* ]]; }

# The channel has the rehearsal's page, and the cleanup leaves no warning of a failing pager.
after_trial() {
  grep '"channel":"#tocsin-trial"' "$work/webhook.log" | grep 'TocsinRehearsal.*rehearsal (pagerduty)' >/dev/null
  shows alertmanager-1:9093/api/v2/silences RuleEngineSilent
  cp before.yml paging.yml
  curl --fail -X POST alertmanager-{0,1}:9093/-/reload
  retry passes_without rehearsal
  passes_without fail
  shows alertmanager-0:9093/api/v2/silences expired
  [[ $(<"$work/webhook.log") != *PagesMissed* ]]
}

before_rust_rule_engine() {
  [ -x "$RULE_ENGINE" ] || { echo "Run: cargo build --example rule_engine" >&2; return 1; }
  save routes.yml '
route: {receiver: local, group_wait: 0s, group_interval: 1s}
receivers: [{name: local, webhook_configs: [{url: "http://hooks.example.org/local"}]}]
'
  tocsin --config.file=routes.yml --web.listen-address=unix:tocsin.sock --cluster.listen-address=
}

after_rust_rule_engine() {
  grep -q '^{[^{]*"status":"firing".*DiskAlmostFull' "$work/webhook.log"
  retry grep -q '^{[^{]*"status":"resolved".*DiskAlmostFull' "$work/webhook.log"
}

# A checkout in which tocsin is built.
with_build() {
  mkdir -p /var/lib/checkout/target/debug
  cd /var/lib/checkout || return
  cp -r "$ROOT"/{prometheus.yml.example,examples} .
  chmod -R a+rX .
  install_binary "$TOCSIN" target/debug/tocsin
  install_binary "$ALERTMANAGER" /usr/local/bin/alertmanager
  install -d -o $service_user /var/lib/home
  chmod 755 /run /var/lib
}

# Runs the script $1 as an unprivileged user, without this file's stand-ins.
without_root() {
  HOME=/var/lib/home TMPDIR=/var/lib/home setpriv --reuid=$service_user --regid=$service_user --clear-groups \
    bash -euxo pipefail -c "$(declare -f retry); $1" || { tail -n 15 /var/lib/home/*/*.log >&2; return 1; }
}

# For the backup's command, the README leaves Prometheus's list and fallback.yml to the guide.
before_readme() {
  with_tocsin_listed
  with_build
  cp examples/compose/tocsin/fallback.yml .
  read -ra timers <<<"$SHORT_TIMERS"
}

after_readme() {
  # The walkthrough leaves no files behind.
  rmdir /var/lib/home
  tocsin check --drill --wait=2m
  [ "$(notifications_of TocsinTestNotification)" = 2 ]

  # This server does both jobs.
  tocsin alert add ImportFailed severity=critical --start=-1m
  retry shows alertmanager-0:9093/api/v2/alerts ImportFailed
  retry paged ImportFailed 'on-call (pagerduty)'
}

# A checkout, and the binary from `cargo install`.
with_checkout() {
  mkdir -p .cargo/bin /run/systemd/system
  ln -s "$TOCSIN" .cargo/bin/tocsin
  ln -s "$ROOT"/{packaging,examples} .
  ln -s /usr/bin/true /usr/local/bin/systemctl
}

before_permanent() {
  with_prometheus
  with_checkout
  mkdir monitoring
}

after_permanent() {
  # Each tocsin has sent one test page, and the drill another.
  [ "$(grep -c '^{[^{]*"status":"firing".*TocsinTestNotification' "$work/webhook.log")" = 3 ]
  [ -f "$(compose_value "'{context}/{dockerfile}'.format(**service['build'])")" ]
  sh -c "$(compose_value "*service['healthcheck']['test'][1:]")"

  # An upgrade keeps the user's files.
  cd "$work" || return
  sed -i 's/^route: {/&group_wait: 0s, /' /etc/tocsin/fallback.yml
  sed -i s/27h/1s/ /etc/tocsin/jobs.yml
  sha256sum /etc/tocsin/* /etc/default/tocsin >edited
  sudo packaging/install.sh .cargo/bin/tocsin
  sha256sum --check edited
  systemd-analyze verify /usr/lib/systemd/system/tocsin.{service,socket}

  local as_job=(setpriv --reuid=www-data --regid=www-data --init-groups)
  # The job is not installed, so it exits with 127.
  "${as_job[@]}" env -i PATH=/usr/bin:/bin sh -c "$(sed -n 's/.* www-data //p' /etc/cron.d/export)" || [ $? = 127 ]
  "${as_job[@]}" test ! -r /etc/tocsin/fallback.yml
  retry shows alertmanager-0:9093/api/v2/alerts ExportFailed

  # Alertmanager's key is revoked.
  sed -i 's/vector(0) > 1/vector(1)/' /etc/prometheus/rules.yml
  kill -HUP "$prometheus_pid"
  retry paged DiskFull 'on-call (pagerduty)'
  retry paged ExportFailed 'on-call (pagerduty)'
  retry paged ExpectedAlertMissing 'on-call (pagerduty)'
  # The heartbeats before the first test page are the forwarder's.
  retry grep -qz 'TocsinTestNotification.*heartbeat from' "$work/webhook.log"
}

# Two Alertmanagers, and a disk for the rule engine to watch. Prometheus does not send to tocsin.
before_service() {
  with_prometheus
  with_checkout
  sed -i s/revoked/pager/ paging.yml
  mount -t tmpfs -o size=1m none /srv
}

# Succeeds if the local route and the Alertmanagers' pager have got the alert $1: with the status $2, and the action $3.
both_paths_got() {
  grep -q "^{[^{]*\"status\":\"$2\".*$1" "$work/webhook.log" && grep -q "\"event_action\":\"$3\".*$1" "$work/webhook.log"
}

after_service() {
  # Unlike systemd, this sandbox closes the socket during a restart, so a push may have failed then.
  : >"$work/rule-engine.log"
  curl --fail -X POST alertmanager-{0,1}:9093/-/reload
  sed -i 's/^route:$/&\n  group_wait: 0s\n  group_interval: 1s/' /etc/tocsin/routes.yml
  sed 's|\[examples/|[|' "$ROOT/prometheus.yml.example" >/etc/tocsin/prometheus.yml
  curl --fail -X POST localhost:9095/-/reload

  fallocate --length 1m /srv/full
  retry both_paths_got DiskAlmostFull firing trigger
  rm /srv/full
  retry both_paths_got DiskAlmostFull resolved resolve

  # The example's relabeling keeps Watchdog, and the local routes discard it.
  retry shows 'alertmanager-1:9093/api/v2/alerts?filter=cluster=example' Watchdog
  [ "$(grep -c '^{[^{]*"status":.*Watchdog' "$work/webhook.log")" = 0 ]
  [ ! -s "$work/rule-engine.log" ]
  setpriv --reuid=$service_user --regid=tocsin --clear-groups test -e /etc/tocsin/routes.yml -a ! -r /etc/tocsin/routes.yml
}

before_whole_setup() {
  before_service
  getent passwd prometheus || useradd --system prometheus
}

fire_from_every_sender() {
  curl --fail -X POST alertmanager-{0,1}:9093/-/reload
  sed -i 's/^route:$/&\n  group_wait: 0s\n  group_interval: 1s/' /etc/tocsin/routes.yml
  curl --fail -X POST localhost:9095/-/reload

  sed -i 's/vector(0) > 1/vector(1)/' /etc/prometheus/rules.yml
  kill -HUP "$prometheus_pid"

  fallocate --length 1m /srv/full

  # The job is not installed, so it exits with 127.
  setpriv --reuid=export --regid=export --init-groups \
    env -i PATH=/usr/bin:/bin "$(grep ^TOCSIN /etc/cron.d/export)" sh -c "$(sed -n 's/.* export //p' /etc/cron.d/export)" || [ $? = 127 ]
}

after_whole_setup() {
  for alert in DiskFull DiskAlmostFull ExportFailed; do
    retry both_paths_got $alert firing trigger
  done
  retry grep -q 'heartbeat from' "$work/webhook.log"
  [[ $(tocsin check) == *'1 watched'*Receivers*Backup* ]]
  retry shows 'localhost:9090/api/v1/query?query=tocsin_protected' '"job":"tocsin"'
  cmp /etc/default/tocsin packaging/templates/default

  # The spool would hide a job's 401.
  shows localhost:9095/metrics 'tocsin_pushes_rejected_total{code="401"} 0'
  [ "$(curl --disable -s -d '[]' localhost:9095/api/v2/alerts)" = Unauthorized ]
}

# A host that has followed the setup of 0.15.0 upgrades with no edit.
before_move() {
  with_tocsin_listed
  with_checkout
  cp -r "$ROOT/tests/deployment/host-0.15.0/." /etc
  sha256sum /etc/default/tocsin /etc/tocsin/* >edited
  sudo packaging/install.sh .cargo/bin/tocsin
  save /etc/tocsin/alertmanagers.yml '- targets: ["alertmanager-0:9093", "alertmanager-1:9093"]'
  tocsin check --drill --wait=2m
  passes_without Configuration
  sha256sum --check edited
}

after_move() {
  [[ $(xargs -0 <"/proc/$tocsin_pid/cmdline") != *--heartbeat* ]]
  retry passes_without Configuration
  [[ $(tocsin check) == *Prometheus*Pagers*Receivers*Backup*Heartbeat* ]]
}

# The installed service, which forwards to the Alertmanagers in the list $1.
with_forwarder() {
  with_checkout
  packaging/install.sh .cargo/bin/tocsin
  save /etc/tocsin/alertmanagers.yml "- targets: [$1]"
  start_tocsin_service
}

before_draining() {
  with_alertmanagers
  with_forwarder alertmanager-0:9093
  tocsin alert add ExportFailed --end=+1h
  retry shows alertmanager-0:9093/api/v2/alerts ExportFailed
}

lacks_queue() { output=$(tocsin queues) && [[ $output != *"$1"* ]]; }

after_draining() {
  retry shows alertmanager-1:9093/api/v2/alerts ExportFailed
  retry lacks_queue alertmanager-0
}

# Prints a web configuration with the hash of the password $2 in place of HASH in $1.
with_hash() { echo "${1/HASH/$(htpasswd -niB prometheus <<<"$2" | cut -d: -f2)}"; }

before_rotation() {
  password=old
  with_alertmanagers
  with_hash 'basic_auth_users: {prometheus: HASH}' $password >alertmanager-web.yml
  with_forwarder 'alertmanager-0:9093, alertmanager-1:9093'
  save /etc/tocsin/alertmanager.password $password
  echo '      basic_auth: {username: prometheus, password_file: /etc/tocsin/alertmanager.password}' >>/etc/tocsin/prometheus.yml
  curl --fail -X POST localhost:9095/-/reload
  tocsin alert add Before --end=+1h
  retry shows prometheus:old@alertmanager-1:9093/api/v2/alerts Before
}

has_401() { [[ $(tocsin queues) == *'401 Unauthorized'* ]]; }

# Applies the web configuration $1. An alert fires before tocsin has the new password.
change_alertmanagers_password() {
  with_hash "$1" "$password" >new.yml
  mv new.yml alertmanager-web.yml
  tocsin alert add Between --end=+1h
  retry has_401
}

after_rotation() {
  for index in 0 1; do
    retry shows "prometheus:$password@alertmanager-$index:9093/api/v2/alerts" Between
  done
}

before_vmalert() {
  "${VMALERT%/*}/victoria-metrics" -storageDataPath="$work/metrics" 2>"$work/victoria-metrics.log" &
  with_alertmanagers
  with_forwarder 'alertmanager-0:9093, alertmanager-1:9093'
  retry shows localhost:8428/health OK
}

after_vmalert() { retry shows alertmanager-1:9093/api/v2/alerts Watchdog; }

# Two hosts with the same local routes.
before_pair() {
  with_prometheus
  with_forwarder 'alertmanager-0:9093, alertmanager-1:9093'
  sed -i 's/^route:$/&\n  group_wait: 0s/' /etc/tocsin/routes.yml
  save '/etc/tocsin/tocsin.yml, additions' '  delivery.local-routes: routes.yml'
  has_peer=true
}

is_notified_at() { output=$(tocsin explain DiskFull --receiver local --tocsin.url="http://$1:9095"); }

after_pair() {
  retry shows localhost:9090/api/v1/alertmanagers prometheus-1:9095
  sed -i 's/vector(0) > 1/vector(1)/' /etc/prometheus/rules.yml
  kill -HUP "$prometheus_pid"
  retry is_notified_at prometheus-0
  retry is_notified_at prometheus-1
  [ "$(grep -c '^{[^{]*"status":"firing".*DiskFull' "$work/webhook.log")" = 1 ]
}

before_deployment() {
  with_prometheus
  with_checkout
}

after_deployment() {
  shows alertmanager-1:9093/api/v2/alerts LowDisk
  [ "$(notifications_of TocsinTestNotification)" = 4 ]
  shows localhost:9093/api/v2/receivers on-call
}

# An Alertmanager with a silence and an alert that it has notified.
before_migration() {
  save /etc/prometheus/alertmanager.yml '
route: {receiver: on-call, group_by: [alertname], group_wait: 0s}
receivers: [{name: on-call, webhook_configs: [{url: "http://hooks.example.org/on-call"}]}]
'
  install -d -o $service_user -g $service_user /var/lib/prometheus/alertmanager
  systemctl restart $unit
  tocsin silence add Maintenance --comment=planned --alertmanager.url=http://localhost:9093
  tocsin alert add Paged --alertmanager.url=http://localhost:9093
  retry grep -q Paged "$work/webhook.log"
}

after_migration() {
  grep -q 'Starting tocsin' "$work/service.log"
  if shows localhost:9093/api/v2/status '"revision":"tocsin-'; then return 1; fi
  shows localhost:9093/api/v2/silences Maintenance
  shows localhost:9095/api/v2/silences Maintenance
  # Alertmanager knows from the notification log that Paged needs no second notification.
  tocsin alert add Paged --alertmanager.url=http://localhost:9093
  tocsin alert add Later --alertmanager.url=http://localhost:9093
  prometheus_finds localhost:9093 127.0.0.1:9095
  retry grep -q Later "$work/webhook.log"
  [ "$(notifications_of Paged)" = 1 ]
}
