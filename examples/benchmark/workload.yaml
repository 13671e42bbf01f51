# Run it with: kube bench run workload.yaml
description: Copies of an application are created, changed, replaced and deleted.

workloads:
- name: web
  manifest: app.yaml  # your own objects: a file or a directory
  count: 20
  copies: namespaces  # each copy gets a namespace, and its objects keep their names

# Each step starts when the cluster has finished the work of the one before.
steps:
- create: web
  rate: 10/s
- scale: web
  replicas: 3
- patch: web
  with: {spec: {template: {metadata: {annotations: {revision: "2"}}}}}
- churn: web
  count: 50%
  arrivals: {poisson: 5/s}
  watchers: 2
  readers: {get: 10/s, list: 1/s}
- delete: web

# The exit status is 1 if one of these does not hold.
expect:
- {step: create, row: request to pod ready p95, max: 5s}
- {step: create, row: throughput, min: 2/s}
