# A pod that mounts the scheduled backups of the release "orders", so that `kubectl exec` can read them.
# Delete it afterwards: while it runs, a backup on another node cannot mount the volume.
apiVersion: v1
kind: Pod
metadata:
  name: backup-reader
spec:
  securityContext:                      # the pod runs as the user that wrote the backups
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    seccompProfile: {type: RuntimeDefault}
  terminationGracePeriodSeconds: 1
  containers:
    - name: reader
      image: redis:8.8
      command: [sleep, infinity]
      securityContext:
        allowPrivilegeEscalation: false
        capabilities: {drop: [ALL]}
      volumeMounts:
        - {name: backups, mountPath: /backups, readOnly: true}
  volumes:
    - name: backups
      persistentVolumeClaim: {claimName: orders-backups, readOnly: true}
