# This placeholder sends no notifications. Mount your own file over it.
route:
  receiver: unconfigured
receivers:
  - name: unconfigured
