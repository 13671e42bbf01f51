apiVersion: batch/v1
kind: Job
metadata:
  name: seed
  labels: {app: guestbook}
spec:
  completions: 2
  parallelism: 2
  backoffLimit: 3
  template:
    metadata:
      labels: {app: guestbook, task: seed}
      annotations:  # how it ends, and what kubectl logs shows, on a simulated node
        sim.kube-actors.dev/exit-code: "0"
        sim.kube-actors.dev/logs: |
          Added 1 message
    spec:
      restartPolicy: OnFailure
      containers:
        - name: seed
          image: docker.io/library/redis:7
          command: ["redis-cli", "-h", "redis-leader", "RPUSH", "messages", "Hello"]
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: log-shipper
  labels: {app: guestbook}
spec:
  selector:
    matchLabels: {app: log-shipper}
  template:
    metadata:
      labels: {app: log-shipper}
      annotations:  # what kubectl logs shows on a simulated node
        sim.kube-actors.dev/logs: |
          Following /var/log/containers/*.log
    spec:
      tolerations:
        - operator: Exists
          effect: NoSchedule
      containers:
        - name: shipper
          image: docker.io/fluent/fluent-bit:3.2
          resources:
            requests: {cpu: 50m, memory: 32Mi}
          volumeMounts:
            - name: logs
              mountPath: /var/log
              readOnly: true
      volumes:
        - name: logs
          hostPath: {path: /var/log}
