# shellcheck shell=bash
# A cron job of the recipe for scripts pages, however the host or tocsin went down.

step_the_recipe_works() {
  start_fast_alertmanager
  prepare_host

  set_up_forwarding
  guide_watch_a_cron_job
  prints 3733:tocsin:tocsin stat -c %a:%U:%G /var/spool/tocsin
}

# Succeeds if the job $1 has started. With $2, its wrapper must have exited too.
has_run() { [ -e "/var/tmp/$1.started" ] && { [ $# = 1 ] || fails pgrep -f "alert-on-failure $1 "; }; }

# Lets cron run the recipe's line once for each job. Only the names and the schedule differ.
run_from_cron() {
  local job
  for job; do
    save "/etc/cron.d/$job" "$(sed "s/ExportFailed/$job/; s/export-orders/& $job/; s/^0 3/* */" /etc/cron.d/export)"
  done
  for job; do
    retry has_run "$job"
    sudo rm "/etc/cron.d/$job"
  done
}

# Starts a job that keeps running, and two that succeed. tocsin accepts the first success, and is stopped for the second, which
# is then only in the spool. The jobs' names start with $1.
start_jobs() {
  run_from_cron "$1Running" "$1PushedHealthy"
  retry has_run "$1PushedHealthy" ended
  sleep 20 # the group_wait of any alert
  fails grep -E "firing:$1(Running|PushedHealthy)" /run/requests

  sudo systemctl stop tocsin.socket tocsin
  run_from_cron "$1SpooledHealthy"
  retry has_run "$1SpooledHealthy" ended
}

has_empty_spool() { [ -z "$(sudo find /var/spool/tocsin -type f -size +0)" ]; }

# Succeeds if the job $1 pages, and no healthy job does.
pages_alone() {
  retry grep "^/pager firing:$1\$" /run/requests
  retry has_empty_spool
  sleep 20 # the group_wait of any other alert
  fails grep 'firing:.*Healthy' /run/requests
}

step_jobs_end_while_tocsin_is_stopped() {
  sudo systemctl stop tocsin.socket tocsin
  run_from_cron StoppedHealthy StoppedFailed
  retry has_run StoppedHealthy ended
  retry has_run StoppedFailed ended
  fails has_empty_spool
  fails sudo -u www-data ls /var/spool/tocsin
}

step_the_failure_pages_once_tocsin_runs() {
  sudo systemctl start tocsin.socket tocsin
  pages_alone StoppedFailed
}

step_a_job_runs_before_a_reboot() { start_jobs Reboot; }

step_after_a_reboot_the_interrupted_job_pages() {
  resume_alertmanager
  pages_alone RebootRunning
}

# Nothing is synced after the jobs have started, so only the wrapper's own syncs count. cron is disabled for the next boot,
# because the removal of its files may be lost.
step_a_job_runs_before_a_power_cut() {
  sudo systemctl disable cron
  sync
  start_jobs Cut
}

step_after_a_power_cut_the_interrupted_job_pages() {
  resume_alertmanager
  pages_alone CutRunning
  prints 'The job did not finish' curl -fsS 'localhost:9093/api/v2/alerts?filter=alertname=CutRunning'
}

step_the_unit_restores_a_missing_spool() {
  sudo rm -r /var/spool/tocsin
  retry prints 'cannot use /var/spool/tocsin' tocsin_check
  sudo systemctl restart tocsin
  prints 3733:tocsin:tocsin stat -c %a:%U:%G /var/spool/tocsin
  fails prints /var/spool/tocsin tocsin_check
}

tocsin_check() { sudo tocsin check || true; }
