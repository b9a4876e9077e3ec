# yaml-language-server: $schema=/usr/share/tocsin/schemas/tocsin.schema.json
#
# The service's settings. Each optional step of the manual's setup is a line to uncomment.
# After a change, check it, and then apply it:
#
#   sudo -u tocsin tocsin check-config /etc/tocsin/tocsin.yml && sudo systemctl restart tocsin

# Any flag of `tocsin --help`, without its dashes. Paths are relative to this file.
flags:
  config.file:
    - prometheus.yml
    - jobs.yml
    # Page a backup when Alertmanager does not. Also uncomment the last line.
    # - fallback.yml

  # Send a heartbeat to the dead man's switch whose URL is in this file.
  # heartbeat.url-file: heartbeat.url

  # Poll Prometheus, and page if it is down.
  # prometheus.url: http://localhost:9090

  # Name the integrations of Alertmanager that wake you.
  # delivery.pagers: [pagerduty]

  # Notify receivers directly, beside the Alertmanagers.
  # delivery.local-routes: routes.yml

  # Set the address for the links in the backup's pages.
  # web.external-url: http://localhost:9095

  # Require a password from every client.
  # web.config.file: web.yml

# Send the backup a real test page at the first startup, and then once a week.
# receiver_tests: [{receiver: backup, every: 1w}]
