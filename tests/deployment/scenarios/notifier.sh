# shellcheck shell=bash
# The notifier's recipe: the Python rule engine pushes over the socket, with a discovery file and local routes.

step_the_recipe_works() {
  start_alertmanager
  save /etc/prometheus/alertmanager.yml '
route:
  receiver: on-call
  group_wait: 5s
  group_interval: 15s
  routes:
    - {matchers: [severity=critical], receiver: on-call}
receivers:
  - {name: on-call, webhook_configs: [{url: "http://hooks.example.org/pager"}]}'
  mkdir -p .cargo/bin
  ln -s /share/tocsin .cargo/bin
  sudo mount -t tmpfs -o size=1m none /srv

  guide_run_it_as_a_service
  retry is_forwarded Watchdog
}

step_the_heartbeat_starts() { retry grep /ping/TOKEN /run/requests; }

# The guest has no alertmanager-1.
step_a_new_discovery_file_needs_no_reload() {
  prints alertmanager-1 tocsin queues
  save /etc/tocsin/new.yml '- targets: ["alertmanager-0:9093"]'
  sudo mv /etc/tocsin/{new,alertmanagers}.yml
  retry prints '1 of 1 accept' tocsin check --forwarding
}

# Succeeds if each path has one notification of DiskAlmostFull for each given status, and nothing else.
both_paths_have_only() {
  local status
  for status; do
    printf '%s\n' /{local,pager}" $status:DiskAlmostFull"
  done | sort | diff - <(grep -v ^/ping /run/requests | sort)
}

step_a_full_disk_pages_on_both_paths_and_resolves() {
  sudo sed -i 's/^route:$/&\n  group_wait: 5s\n  group_interval: 15s/' /etc/tocsin/routes.yml
  curl -fsS -X POST localhost:9095/-/reload

  sudo fallocate --length 1m /srv/full
  retry both_paths_have_only firing
  sudo rm /srv/full
  retry both_paths_have_only firing resolved
}

step_only_the_group_can_push_and_it_cannot_read_the_routes() {
  local request=(curl -fsS --unix-socket /run/tocsin/tocsin.sock localhost/api/v2/alerts --json '[]')
  fails "${request[@]}"
  sudo usermod -aG tocsin www-data
  sudo -u www-data "${request[@]}"
  sudo -u www-data test -e /etc/tocsin/routes.yml -a ! -r /etc/tocsin/routes.yml
}

step_after_a_reboot_the_rule_engine_pushes_again() {
  start_alertmanager
  retry prints 'Senders        last pushed' tocsin check
}
