description: The load of kube bench apiserver/create and apiserver/get.
workloads:
- name: pod
  count: 3000
  watch: false
  manifest:
    metadata: {labels: {app: bench}}
    spec:
      schedulerName: kube-bench-none  # so that the pods never run
      containers:
      - name: web
        image: registry.example/web:1.27
        env: [{name: MODE, value: bench}]
        resources: {requests: {cpu: 100m, memory: 64Mi}}
steps:
- {create: pod, connections: 16}
- {get: pod, connections: 64}
