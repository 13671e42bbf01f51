description: Many small pods, and now and then a large one that needs most of a node.
duration: 12m

nodes:
- count: 4
  capacity: {cpu: 16, memory: 64Gi}

workloads:
- name: small
  arrivals: {poisson: 7/min}
  manifest:
    metadata: {annotations: {sim.kube-actors.dev/run-time: 2m..8m}}
    spec:
      restartPolicy: Never
      containers:
      - {name: small, image: small, resources: {requests: {cpu: 1, memory: 2Gi}}}

- name: large
  arrivals: {burst: 1, every: 4m, from: 6m}
  manifest:
    metadata: {annotations: {sim.kube-actors.dev/run-time: 6m}}
    spec:
      restartPolicy: Never
      containers:
      - {name: large, image: large, resources: {requests: {cpu: 12, memory: 48Gi}}}
