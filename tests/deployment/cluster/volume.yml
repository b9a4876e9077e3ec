---
# Unlike a hostPath volume, a local one gets the pod's fsGroup, as a cloud's disk does.
apiVersion: v1
kind: PersistentVolume
metadata: {name: volume-NUMBER}
spec:
  accessModes: [ReadWriteOnce]
  capacity: {storage: 50Gi}
  local: {path: /srv/volume-NUMBER}
  nodeAffinity:
    required:
      nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]
