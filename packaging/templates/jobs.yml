# The jobs that must keep running. tocsin reloads this file when it changes.
expected_alerts:
#  - name: export
#    matchers: [alertname=ExportFailed]
#    count_resolved: true
#    within: 27h
