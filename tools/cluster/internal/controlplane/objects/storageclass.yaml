apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: bizra-local
  annotations: {storageclass.kubernetes.io/is-default-class: "true"}
provisioner: volumes.bizra.test
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: true
reclaimPolicy: Delete
