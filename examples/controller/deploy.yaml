# The CRD comes from the class: kube crd websites.py | kubectl apply -f -
apiVersion: v1
kind: Namespace
metadata: {name: websites, labels: {pod-security.kubernetes.io/enforce: restricted}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: websites, namespace: websites}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: websites}
rules:
- {apiGroups: [example.com], resources: [websites], verbs: [get, list, watch, patch]}
- {apiGroups: [example.com], resources: [websites/status, websites/finalizers], verbs: [patch, update]}
- {apiGroups: [apps], resources: [deployments], verbs: [list, watch, create, patch, delete]}
- {apiGroups: [""], resources: [events], verbs: [create, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: websites}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: websites}
subjects: [{kind: ServiceAccount, name: websites, namespace: websites}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: websites, namespace: kube-public}
rules:
- {apiGroups: [""], resources: [configmaps], verbs: [create, patch, delete]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: websites, namespace: kube-public}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: websites}
subjects: [{kind: ServiceAccount, name: websites, namespace: websites}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: leader-election, namespace: websites}
rules:
- {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, list, watch, create, update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: leader-election, namespace: websites}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: leader-election}
subjects: [{kind: ServiceAccount, name: websites, namespace: websites}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: websites, namespace: websites}
spec:
  selector: {matchLabels: {app: websites}}
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: websites, namespace: websites}
spec:
  replicas: 2
  selector: {matchLabels: {app: websites}}
  template:
    metadata: {labels: {app: websites}}
    spec:
      serviceAccountName: websites
      securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
      terminationGracePeriodSeconds: 15
      topologySpreadConstraints:
      - topologyKey: kubernetes.io/hostname
        maxSkew: 1
        whenUnsatisfiable: ScheduleAnyway
        labelSelector: {matchLabels: {app: websites}}
      containers:
      - name: operator
        image: example.com/websites  # your build of the Dockerfile
        env: [{name: PROBE_PORT, value: "8080"}]
        ports: [{name: http, containerPort: 8080}]
        startupProbe: {httpGet: {path: /healthz, port: http}, periodSeconds: 1, failureThreshold: 120}
        livenessProbe: {httpGet: {path: /healthz, port: http}, periodSeconds: 20}
        readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 2, timeoutSeconds: 5}
        securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
        # The caches hold all watched objects, so a large cluster needs more memory.
        resources: {requests: {cpu: 50m, memory: 128Mi}, limits: {cpu: 500m, memory: 256Mi}}
        # Webhook calls keep coming until every node has removed this pod from its Services.
        lifecycle: {preStop: {sleep: {seconds: 5}}}
