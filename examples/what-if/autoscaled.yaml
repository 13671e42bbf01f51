description: The same day, with a node autoscaler.
from: cluster.json
duration: 2h
nodes:
- name: general
  adopt: {node.kubernetes.io/instance-type: m5.xlarge}
  count: 0
  min: 3
  max: 12
  price: 0.19
  boot: 90s
  capacity: {cpu: 4, memory: 16Gi}
  zones: [a, c]
load:
- {workload: deployment/shop, cpu: traffic.csv}
steps:
- {at: 10m, drain: {zone: b}}
expect:
- {workload: deployment/shop, maxRecovery: 5m}
- {maxCost: 2.5}
