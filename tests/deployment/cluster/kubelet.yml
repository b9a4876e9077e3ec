apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
# The guest has no network card, so nothing else can reach the kubelet.
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
tlsCertFile: /home/user/tls.crt
tlsPrivateKeyFile: /home/user/tls.key
clusterDNS: [10.99.0.1]
clusterDomain: cluster.local
makeIPTablesUtilChains: false
localStorageCapacityIsolation: false
runtimeRequestTimeout: 10m
syncFrequency: 15s
