# The load generator of `make demo`. It runs as a Job in the network's namespace, like any in-cluster client, and reads
# its key from a Secret.
apiVersion: batch/v1
kind: Job
metadata:
  name: demo-load
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: load
          image: IMAGE
          args: [load, --target, "http://demo-api:7200", --count, "TRANSACTIONS", --rate, "2000", --accounts, "500",
                 --sponsor-key, /key/demo-account.key, --require-all]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: key
              mountPath: /key
              readOnly: true
      volumes:
        - name: key
          secret:
            secretName: demo-account
