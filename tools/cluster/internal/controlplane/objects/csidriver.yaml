apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: volumes.bizra.test}
spec:
  attachRequired: false
  podInfoOnMount: false
  volumeLifecycleModes: [Persistent]
  fsGroupPolicy: File
