description: Deployments with Services are replaced at a steady rate, while other clients watch and read them.
workloads:
- {name: web, manifest: web.yaml, count: 100}
steps:
- create: web
- {churn: web, rate: 10/s, watchers: 5, readers: {get: 20/s, list: 1/s}}
- delete: web
