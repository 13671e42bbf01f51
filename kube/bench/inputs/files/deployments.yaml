description: Deployments with Services are created, scaled, rolled out again and deleted.
workloads:
- {name: web, manifest: web.yaml, count: 100}
steps:
- create: web
- {scale: web, replicas: 4}
- patch: web
  with: {spec: {template: {metadata: {annotations: {revision: "2"}}}}}
- delete: web
