# How tocsin reaches the Alertmanagers, in the format of prometheus.yml. tocsin reloads this file when it changes.
# For a complete example, see prometheus.yml.example in the source, or in /usr/share/doc/tocsin if you installed a package.

alerting:
  alertmanagers:
    - file_sd_configs: [{files: [/etc/tocsin/alertmanagers.yml]}]
