"""A simulated pod whose image has a rule runs a program of this host, which answers the cluster's webhooks."""

import json
import sys
import time
from base64 import b64encode
from pathlib import Path

import pytest

from kube import Cluster, ImageRule
from kube.api.types.core_v1 import ConfigMap
from kube.api.types.discovery_v1 import EndpointSlice
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.pki import CertificateAuthority
from kube.base.chance import SeededRandom

HOOK = [sys.executable, str(Path(__file__).with_name("hook.py"))]
OBJECTS = """
apiVersion: v1
kind: Secret
metadata: {{name: hook-tls}}
stringData:
  tls.crt: {certificate}
  tls.key: {key}
---
apiVersion: v1
kind: Service
metadata: {{name: hook}}
spec:
  selector: {{app: hook}}
  ports: [{{port: 443, targetPort: 8443}}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {{name: hook}}
spec:
  replicas: 2
  selector: {{matchLabels: {{app: hook}}}}
  template:
    metadata: {{labels: {{app: hook}}}}
    spec:
      containers:
      - name: hook
        image: example.com/hook:v1
        args: [--port=8443, --cert=/certificates/tls.crt, --key=/certificates/tls.key]
        env: [{{name: GREETING, value: "hello from $(POD)"}}]
        ports: [{{containerPort: 8443}}]
        readinessProbe: {{httpGet: {{path: /, port: 8443, scheme: HTTPS}}, periodSeconds: 1}}
        volumeMounts: [{{name: tls, mountPath: /certificates}}]
      volumes: [{{name: tls, secret: {{secretName: hook-tls}}}}]
"""
CONFIGURATION = """
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {{name: hook}}
webhooks:
- name: hook.example.com
  admissionReviewVersions: [v1]
  sideEffects: None
  clientConfig:
    service: {{namespace: default, name: hook}}
    caBundle: {authority}
  rules: [{{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [configmaps]}}]
"""


async def apply(cluster: Cluster) -> None:
    """Create the webhook's objects, with a certificate for its Service."""

    now = time.time()
    authority = CertificateAuthority.create(SeededRandom(1))
    pair = authority.issue_server_cert(now, ["hook.default.svc"])
    objects = OBJECTS.format(
        certificate=json.dumps(pair.certificate.decode()), key=json.dumps(pair.key.decode())
    )
    await cluster.client.create_from_manifest(objects)
    configuration = CONFIGURATION.format(authority=b64encode(authority.certificate).decode())
    await cluster.client.create_from_manifest(configuration)


async def served(cluster: Cluster) -> None:
    """Wait until both pods are behind the Service."""
    async with cluster.client.watch(EndpointSlice, namespace="default") as events:
        async for event in events:
            ready = [each for each in event.object.endpoints if each.conditions.ready]
            if event.object.metadata.name.startswith("hook-") and len(ready) == 2:
                return


@pytest.mark.long
@pytest.mark.kube_cluster(
    listen=("127.0.0.1", 0), programs=[ImageRule(image="example.com/hook", command=HOOK)]
)
async def test_a_program_serves_webhooks(kube_cluster: Cluster):
    client = kube_cluster.client
    await apply(kube_cluster)
    await served(kube_cluster)
    await client.create(ConfigMap(metadata=ObjectMeta(name="good")))
    with pytest.raises(ApiError, match="this name is forbidden"):
        await client.create(ConfigMap(metadata=ObjectMeta(name="forbidden")))


async def test_without_a_rule_the_message_says_how_to_add_one(kube_cluster: Cluster):
    await apply(kube_cluster)
    await served(kube_cluster)
    with pytest.raises(ApiError, match=r"kube up --program 'example\.com/hook:v1=COMMAND'"):
        await kube_cluster.client.create(ConfigMap(metadata=ObjectMeta(name="any")))
