- targets: &pair [am-0.example:9093, am-1.example:9093]
  labels: &common {zone: a, team: "m\u00e9trics"}
- targets: *pair
  labels:
    <<: *common
    tier: !!str 2
