---
# Two zones
- targets:
    - am-0.example:9093
    - "[2001:db8::7]:9093"
  labels:
    zone: a
    replica: 1
    note: >-
      folded
      text
- targets: ['am-1.example:9093']
  labels: {__scheme__: https, canary: true}
