# Sends the backup a real test page at the first startup, and then once a week.
receiver_tests:
  - {receiver: backup, every: 1w}
