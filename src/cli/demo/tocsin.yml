# The escalation rules of `tocsin demo`. Typical values for `after` are 2m and 15m.

extra_receivers:
  - name: lead
    webhook_configs:
      - url: http://127.0.0.1:19093/lead

escalations:
  - {from: [pager], to: chat, when: undelivered, after: 5s}
  - {from: [pager], to: lead, when: unacknowledged, after: 45s}
