# The CRD and the webhook configurations: kube crd cronjobs.py | kubectl apply -f -
apiVersion: v1
kind: Namespace
metadata: {name: cronjobs}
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
  # The operator is ready once it has listed its objects, which may need its conversion.
  publishNotReadyAddresses: true
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: cronjobs, namespace: cronjobs}
spec:
  selector: {matchLabels: {app: cronjobs}}
  template:
    metadata: {labels: {app: cronjobs}}
    spec:
      serviceAccountName: cronjobs
      containers:
      - name: operator
        image: example.com/cronjobs  # your image, whose entry point is: python cronjobs.py
        env:
        - {name: PROBE_PORT, value: "8080"}
        - {name: WEBHOOK_PORT, value: "9443"}
        - {name: CERT_DIR, value: /tls}
        ports: [{name: http, containerPort: 8080}, {name: webhooks, containerPort: 9443}]
        startupProbe: {httpGet: {path: /healthz, port: http}, periodSeconds: 1, failureThreshold: 120}
        livenessProbe: {httpGet: {path: /healthz, port: http}}
        readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 2}
        volumeMounts: [{name: tls, mountPath: /tls}]
      volumes: [{name: tls, secret: {secretName: cronjobs}}]
