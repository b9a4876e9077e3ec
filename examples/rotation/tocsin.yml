extra_receivers:
  - {name: red, webhook_configs: [{preset: ntfy, url: "https://ntfy.example.org/red"}]}
  - {name: green, webhook_configs: [{preset: ntfy, url: "https://ntfy.example.org/green"}]}
  - {name: blue, webhook_configs: [{preset: ntfy, url: "https://ntfy.example.org/blue"}]}
  - {name: lead, webhook_configs: [{preset: ntfy, url: "https://ntfy.example.org/lead"}]}
escalations:
  - {from: [team], to: red, when: unacknowledged, after: 1s, repeat_interval: 30m, active_time_intervals: [red-weeks]}
  - {from: [team], to: green, when: unacknowledged, after: 1s, repeat_interval: 30m, active_time_intervals: [green-weeks]}
  - {from: [team], to: blue, when: unacknowledged, after: 1s, repeat_interval: 30m, active_time_intervals: [blue-weeks]}
  - {from: [team], to: lead, when: unacknowledged, after: 45m}
  - {from: [team], to: team, when: acknowledged}
