# Replace this by your application: a Deployment, StatefulSet, DaemonSet or Job.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop-web
  labels: {azimuth: sidecar}            # every workload with this label gets the sidecar
spec:
  replicas: 3
  selector:
    matchLabels: {app: shop}
  template:
    metadata:
      labels: {app: shop}
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: app
          image: redis:8.8
          command: [sh, -c, "trap 'exit 0' TERM; while true; do redis-cli -p 6380 incr visits; sleep 1; done"]
          env:
            - name: REDISCLI_AUTH       # the application logs in itself, as it does without azimuth
              valueFrom:
                secretKeyRef: {name: orders-auth, key: password, optional: true}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
