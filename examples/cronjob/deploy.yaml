# The CRD and the webhook configurations: kube crd cronjobs.py | kubectl apply -f -
apiVersion: v1
kind: Namespace
metadata: {name: cronjobs, labels: {pod-security.kubernetes.io/enforce: restricted}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: cronjobs, namespace: cronjobs}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: cronjobs}
rules:
- {apiGroups: [batch.example.com], resources: [cronjobs], verbs: [get, list, watch, patch]}
- {apiGroups: [batch.example.com], resources: [cronjobs/status, cronjobs/finalizers], verbs: [patch, update]}
- {apiGroups: [batch], resources: [jobs], verbs: [list, watch, create, delete]}
- {apiGroups: [""], resources: [secrets], verbs: [list, watch]}
- {apiGroups: [""], resources: [events], verbs: [create, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: cronjobs}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cronjobs}
subjects: [{kind: ServiceAccount, name: cronjobs, namespace: cronjobs}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: leader-election, namespace: cronjobs}
rules:
- {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, list, watch, create, update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: leader-election, namespace: cronjobs}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: leader-election}
subjects: [{kind: ServiceAccount, name: cronjobs, namespace: cronjobs}]
---
apiVersion: v1
kind: Service
metadata: {name: cronjobs, namespace: cronjobs}
spec:
  selector: {app: cronjobs}
  ports: [{port: 443, targetPort: webhooks}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: cronjobs, namespace: cronjobs}
spec:
  selector: {matchLabels: {app: cronjobs}}
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: cronjobs, namespace: cronjobs}
spec:
  replicas: 2
  selector: {matchLabels: {app: cronjobs}}
  template:
    metadata: {labels: {app: cronjobs}}
    spec:
      serviceAccountName: cronjobs
      securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
      terminationGracePeriodSeconds: 15
      topologySpreadConstraints:
      - topologyKey: kubernetes.io/hostname
        maxSkew: 1
        whenUnsatisfiable: ScheduleAnyway
        labelSelector: {matchLabels: {app: cronjobs}}
      containers:
      - name: operator
        image: example.com/cronjobs  # your image, whose entry point is: python cronjobs.py
        env:
        - {name: PROBE_PORT, value: "8080"}
        - {name: WEBHOOK_PORT, value: "9443"}
        - {name: CERT_DIR, value: /tls}
        ports: [{name: http, containerPort: 8080}, {name: webhooks, containerPort: 9443}]
        startupProbe: {httpGet: {path: /healthz, port: http}, periodSeconds: 1, failureThreshold: 120}
        livenessProbe: {httpGet: {path: /healthz, port: http}, periodSeconds: 20}
        readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 2, timeoutSeconds: 5}
        securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
        # The caches hold all watched objects, so a large cluster needs more memory.
        resources: {requests: {cpu: 50m, memory: 128Mi}, limits: {cpu: 500m, memory: 256Mi}}
        # Webhook calls keep coming until every node has removed this pod from its Services.
        lifecycle: {preStop: {sleep: {seconds: 5}}}
        volumeMounts: [{name: tls, mountPath: /tls, readOnly: true}]
      volumes: [{name: tls, secret: {secretName: cronjobs}}]
