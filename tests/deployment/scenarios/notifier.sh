# shellcheck shell=bash
# The notifier's recipe: the Python rule engine pushes over the socket, with a discovery file and local routes.

step_the_recipe_works() {
  start_fast_alertmanager
  # Every alert pages, unless the recipe discards it.
  sudo sed -i 's/^  receiver: chat/  receiver: on-call/' /etc/prometheus/alertmanager.yml
  prepare_host
  sudo mount -t tmpfs -o size=1m none /srv

  set_up_forwarding
  guide_add_a_rule_engine
  guide_add_local_routes
  retry is_forwarded Watchdog
}

# The later steps show that the local routes and the discovery file still apply.
step_the_recipe_for_cron_adds_to_it() {
  guide_watch_a_cron_job
  sudo rm /etc/cron.d/export
}

step_the_heartbeat_starts() { retry grep /ping/TOKEN /run/requests; }

# The guest has no alertmanager-1.
step_a_new_discovery_file_needs_no_reload() {
  prints alertmanager-1 tocsin queues
  save /etc/tocsin/new.yml '- targets: ["alertmanager-0:9093"]'
  sudo mv /etc/tocsin/{new,alertmanagers}.yml
  retry prints '1 of 1 accept' tocsin check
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
  fails sudo -u www-data "${request[@]}"
  sudo usermod -aG tocsin www-data
  sudo -u www-data "${request[@]}"
  sudo -u www-data test -e /etc/tocsin/routes.yml -a ! -r /etc/tocsin/routes.yml
}

# tocsin waits for three validities of a Watchdog, so a shorter one shortens the next step.
step_after_a_reboot_the_rule_engine_pushes_again() {
  resume_alertmanager
  retry prints ' last pushed ' tocsin check

  sudo sed -i 's/^VALIDITY = .*/VALIDITY = timedelta(seconds=40)/' /usr/local/bin/rule_engine.py
  sudo systemctl restart rule-engine
  tocsin alert expire Watchdog
  retry sudo jq -e '.. | objects | select(.validity) | .validity.secs <= 40' /var/lib/tocsin/watchdogs.json
  sudo systemctl disable rule-engine
}

has_paged_on_both_paths() { received 1 "/local $1" && received 1 "/pager $1"; }

step_after_a_reboot_a_missing_rule_engine_pages() {
  resume_alertmanager
  retry has_paged_on_both_paths firing:RuleEngineSilent
  fails tocsin check

  sudo systemctl start rule-engine
  retry has_paged_on_both_paths resolved:RuleEngineSilent
  retry tocsin check
}
