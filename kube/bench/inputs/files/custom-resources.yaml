description: The load of kube bench apiserver/custom.
setup:
  apiVersion: apiextensions.k8s.io/v1
  kind: CustomResourceDefinition
  metadata: {name: databases.$(BENCH_RUN).example.com}
  spec:
    group: $(BENCH_RUN).example.com
    scope: Namespaced
    names: {kind: Database, plural: databases}
    versions:
    - name: v1
      served: true
      storage: true
      subresources: {status: {}}
      schema:
        openAPIV3Schema:
          type: object
          properties:
            apiVersion: {type: string}
            kind: {type: string}
            metadata: {type: object}
            spec:
              type: object
              required: [image]
              x-kubernetes-validations: [{rule: self.replicas <= self.maxReplicas}]
              properties:
                image: {type: string, minLength: 1}
                replicas: {type: integer, format: int32, minimum: 0, default: 1}
                maxReplicas: {type: integer, format: int32, default: 10}
                policy: {type: string, enum: [Retain, Delete], default: Retain}
                storage:
                  type: object
                  properties:
                    size: {type: string, pattern: "^[0-9]+[MGT]i$"}
                    className: {type: string}
                resources:
                  type: object
                  properties:
                    requests: &amounts {type: object, additionalProperties: {x-kubernetes-int-or-string: true}}
                    limits: *amounts
                env:
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [name]
                  items:
                    type: object
                    required: [name]
                    properties: {name: {type: string}, value: {type: string}}
            status:
              type: object
              properties:
                observedGeneration: {type: integer, format: int64}
                conditions:
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [type]
                  items:
                    type: object
                    required: [type, status, reason, message, lastTransitionTime]
                    properties:
                      type: {type: string, maxLength: 316}
                      status: {type: string, enum: ["True", "False", Unknown]}
                      reason: {type: string, pattern: "^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$"}
                      message: {type: string}
                      lastTransitionTime: {type: string, format: date-time}
workloads:
- name: database
  count: 1000
  watch: false
  manifest:
    apiVersion: $(BENCH_RUN).example.com/v1
    kind: Database
    metadata:
      labels: {app.kubernetes.io/name: database, app.kubernetes.io/instance: database-$(BENCH_COPY)}
    spec:
      image: registry.example/database:17
      replicas: 1
      storage: {size: 20Gi, className: fast}
      resources: {requests: {cpu: 500m, memory: 1Gi}, limits: {cpu: 2, memory: 2Gi}}
      env:
      - {name: SETTING_0, value: "on"}
      - {name: SETTING_1, value: "on"}
      - {name: SETTING_2, value: "on"}
      - {name: SETTING_3, value: "on"}
steps:
- {create: database, connections: 4}
- {patch: database, connections: 4, with: {metadata: {annotations: {example.com/revision: "2"}}}}
- name: patch of the status
  patch: database
  connections: 4
  subresource: status
  with:
    status:
      observedGeneration: 1
      conditions:
      - type: Ready
        status: "True"
        reason: Reconciled
        message: All replicas are ready
        lastTransitionTime: "2026-01-01T00:00:00Z"
- {name: apply, patch: database, connections: 4, type: apply, with: {spec: {replicas: 3}}}
