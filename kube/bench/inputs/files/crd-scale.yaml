description: CRDs of one group are created at once, and deleted when all are established.
workloads:
- name: crd
  count: 200
  manifest:
    apiVersion: apiextensions.k8s.io/v1
    kind: CustomResourceDefinition
    metadata: {name: widgets$(BENCH_COPY).$(BENCH_RUN).example.com}
    spec:
      group: $(BENCH_RUN).example.com
      scope: Namespaced
      names: {kind: Widget$(BENCH_COPY), plural: widgets$(BENCH_COPY)}
      versions:
      - name: v1
        served: true
        storage: true
        schema:
          openAPIV3Schema:
            type: object
            properties:
              spec:
                type: object
                properties: {image: {type: string}, replicas: {type: integer}}
