# shellcheck shell=bash
# The backup's recipe with Docker Compose. The user's stack is the example without tocsin.

example=/share/checkout/examples/compose
container=monitoring-tocsin-1
mkdir -p monitoring
cd monitoring || exit

show_logs() { docker logs --tail=40 $container; }

# The guide's excerpts are from the example, as tests/it/docs checks.
save() { sed 's|context: ../..|context: /share/checkout|' "/share/checkout/$1" >"${1#examples/compose/}"; }

set_missed() {
  rules "$1" >prometheus/test.rules.yml
  docker exec monitoring-prometheus-1 kill -HUP 1
}

step_prometheus_and_alertmanager_start() {
  sudo systemctl enable --now docker
  docker load --input=/share/prometheus.tar
  docker load --input=/share/alertmanager.tar
  cp -r $example/{prometheus,alertmanager} .
  sed '/^  tocsin:/,/^$/d' $example/compose.yml >compose.yml
  sed -i '/tocsin:9095\|job_name: tocsin\|timeout: 2s/d' prometheus/prometheus.yml
  rules 0 >prometheus/test.rules.yml
  docker compose up -d
  retry curl -fsS localhost:9090/-/ready
}

step_the_recipe_builds_the_image_and_works() {
  guide_page_a_backup_with_docker_compose
  received 1 '/backup firing:TocsinTestNotification'
  retry grep /ping/TOKEN /run/requests
}

step_a_rejected_page_reaches_the_backup() {
  revoke_the_pagers_key
  set_missed 1
  retry received 1 '/backup firing:Missed'
}

step_recreated_containers_keep_the_incident_open() {
  docker compose down
  docker compose up -d
  retry docker exec $container tocsin check --wait=2m
  retry prints '"Missed"' curl -fsS localhost:9090/api/v1/alerts
  sleep 70 # the backup's group_interval
  received 1 '/backup .*:Missed'
  received 1 '/backup firing:TocsinTestNotification'
}

step_the_backup_gets_the_resolve() {
  set_missed 0
  retry received 1 '/backup resolved:Missed'
}

step_an_outage_of_alertmanager_pages_the_edited_backup() {
  sed -i 's|/backup|/edited|' tocsin/fallback.yml
  docker compose stop alertmanager
  retry grep '/edited firing:TargetDown' /run/requests
}

step_the_health_check_passes_during_the_outage() {
  [ "$(docker inspect --format='{{.State.Health.Status}} {{.State.Health.FailingStreak}}' $container)" = 'healthy 0' ]
}

step_the_dockerfiles_example_runs_with_the_default_flags() {
  docker stop $container
  install -D -m 644 -t config /share/checkout/packaging/templates/prometheus.yml
  sed -n 's/^# docker run/docker run --detach/p' /share/checkout/packaging/Dockerfile | bash
  retry prints $'\ntocsin_journal_durable 1' curl -fsS localhost:9095/metrics
}
