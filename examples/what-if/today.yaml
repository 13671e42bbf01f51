description: The six nodes stay as they are. Zone b is drained, and then the shop has its peak.
from: cluster.json
duration: 2h
nodes:
- {name: fixed, count: 0, adopt: {node.kubernetes.io/instance-type: m5.xlarge}, price: 0.19}
load:
- {workload: deployment/shop, cpu: traffic.csv}
steps:
- {at: 10m, drain: {zone: b}}
expect:
- {workload: deployment/shop, maxRecovery: 5m}
- {maxCost: 2.5}
