# Replace this by your application's Deployment.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  replicas: 3
  template:
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: app
          image: redis:8.8
          command:
            - sh
            - -c
            - "trap 'exit 0' TERM; while true; do redis-cli -p 6380 incr visits; sleep 1; done"
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop: ["ALL"]
