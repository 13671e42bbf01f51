description: ConfigMaps are created as fast as possible, then at a steady rate, and then while the store's leader is stopped for two seconds.
workloads:
- name: entry
  count: 2000
  manifest: {apiVersion: v1, kind: ConfigMap, data: {copy: $(BENCH_COPY)}}
steps:
- {name: peak, create: entry, connections: 8}
- {name: steady, create: entry, rate: 100/s, duration: 2s, watchers: 10}
- name: failover
  create: entry
  rate: 100/s
  duration: 4s
  watchers: 10
  faults:
  - {at: 1s, stop: leader}
  - {at: 3s, start: leader}
