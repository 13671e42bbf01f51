apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: backups
webhooks:
  - name: backups.example.com
    admissionReviewVersions: [v1]
    sideEffects: None
    clientConfig:
      service: {namespace: backups, name: webhook, path: /validate-example-com-v1-backup}
    rules:
      - {apiGroups: [example.com], apiVersions: [v1], resources: [backups], operations: [CREATE, UPDATE]}
