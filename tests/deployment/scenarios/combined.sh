# shellcheck shell=bash
# The recipes for cron jobs, the notifier and the backup on one host, in two orders. None may undo another.

step_the_peers_start() {
  reset_alertmanager
  start_prometheus
  prepare_host
}

# The recipes name the receiver that pages `on-call`.
reset_alertmanager() {
  sed s/oncall/on-call/ /share/checkout/examples/compose/alertmanager/alertmanager.yml | sudo tee /etc/prometheus/alertmanager.yml
  sudo systemctl restart prometheus-alertmanager
  resume_alertmanager
}

everything_works() {
  retry prints 'If Alertmanager does not page, tocsin does' tocsin check
  prints '1 watched' tocsin check
  retry is_forwarded Watchdog

  : | sudo tee /run/requests
  retry grep /ping/TOKEN /run/requests

  fails sudo -u www-data sh -c "$(sed -n 's/.* www-data //; s/export-orders/& Failed/p' /etc/cron.d/export)"
  retry is_forwarded ExportFailed
}

step_cron_then_the_notifier_then_the_backup() {
  guide_install_the_service
  guide_list_your_alertmanagers
  guide_watch_a_cron_job
  guide_run_it_as_a_service
  guide_page_a_backup_with_systemd
  everything_works
}

step_everything_is_removed() {
  sudo systemctl disable --now rule-engine tocsin.socket tocsin
  sudo rm -r /etc/{tocsin,default/tocsin,cron.d/export} /var/lib/tocsin /usr/lib/systemd/system/tocsin.*
  reset_alertmanager
  start_prometheus
}

step_the_backup_then_the_notifier_then_cron() {
  guide_install_the_service
  guide_page_a_backup_with_systemd
  guide_run_it_as_a_service
  guide_watch_a_cron_job
  everything_works
}
