# A pod that prefers node-1 and fails there, for trying out `kube why`.
apiVersion: v1
kind: Pod
metadata: {name: migrate}
spec:
  restartPolicy: Never
  affinity:
    nodeAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 10
        preference:
          matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [node-1]}]
  containers:
  - name: app
    image: busybox:1.36
    command: [sh, -c, "echo connecting to db:5432; echo connection refused; exit 3"]
