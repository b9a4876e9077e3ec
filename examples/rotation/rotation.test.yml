config_file: alertmanager.yml
tocsin_file: tocsin.yml
tests:
  - name: red hands over to green
    start_timestamp: 2027-03-07T23:50:00+01:00
    alerts:
      - {labels: {alertname: DiskFull}, until: 18m}
    expected_notifications:
      - {at: 30s, receiver: team, firing: [{alertname: DiskFull}]}
      - {at: 31s, receiver: red, firing: [{alertname: DiskFull}]}
      - {at: 10m30s, receiver: green, firing: [{alertname: DiskFull}]}
      - {at: 20m30s, receiver: team, resolved: [{alertname: DiskFull}]}
      - {at: 20m30s, receiver: green, resolved: [{alertname: DiskFull}]}
      - {at: 20m31s, receiver: red, resolved: [{alertname: DiskFull}]}
  - name: blue is reminded, and acknowledges
    start_timestamp: 2027-03-17T03:00:00+01:00
    alerts:
      - labels: {alertname: DiskFull}
    acknowledgements:
      - {matchers: [alertname=DiskFull], from: 38m}
    expected_notifications:
      - {at: 30s, receiver: team, firing: [{alertname: DiskFull}]}
      - {at: 31s, receiver: blue, firing: [{alertname: DiskFull}]}
      - {at: 35m31s, receiver: blue, firing: [{alertname: DiskFull}]}
      - {at: 38m1s, receiver: team, firing: [{alertname: DiskFull}]}
  - name: the lead is paged after the calendar has run out
    start_timestamp: 2027-04-12T03:00:00+02:00
    alerts:
      - labels: {alertname: DiskFull}
    expected_notifications:
      - {at: 30s, receiver: team, firing: [{alertname: DiskFull}]}
      - {at: 45m30s, receiver: lead, firing: [{alertname: DiskFull}]}
