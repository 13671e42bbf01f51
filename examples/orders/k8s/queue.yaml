apiVersion: v1
kind: Service
metadata:
  name: queue
spec:
  selector: {app: queue}
  ports:
  - port: 6379
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: queue
spec:
  selector:
    matchLabels: {app: queue}
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests: {storage: 1Gi}
  template:
    metadata:
      labels: {app: queue}
    spec:
      containers:
      - name: queue
        image: redis:7
        ports:
        - containerPort: 6379
        volumeMounts:
        - {name: data, mountPath: /data}
        args: [--appendonly, "yes", --appendfsync, always]
        readinessProbe:
          tcpSocket: {port: 6379}
          periodSeconds: 1
