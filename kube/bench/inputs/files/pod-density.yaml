description: Pods that all differ are created at once, and deleted when all are ready.
workloads:
- name: pod
  count: 1000
  manifest:
    spec:
      containers:
      - name: pause
        image: registry.k8s.io/pause:3.10
        env: [{name: COPY, value: $(BENCH_COPY)}]
        resources: {requests: {cpu: 10m, memory: 10Mi}}
