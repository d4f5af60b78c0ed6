# A sidecar of the chart is a node of its cluster, with an address and the cluster's key.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: any
spec:
  template:
    spec:
      initContainers:
        - name: azimuth
          env:
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - {name: PEER, value: "peer.address=$(POD_IP):7380"}    # IPv6: [$(POD_IP)]:7380
            # Operations must need the cluster key. Otherwise the application could remove members through the admin port.
            - {name: AZIMUTH_PROTECT_OPERATIONS, value: "true"}
      volumes:
        - name: azimuth-secret
          secret: {secretName: orders-cluster-key, optional: false}
