import json
from pathlib import Path

from kube.api.resources import build_builtin_resource_table

VERSIONS = {
    each.kind: f"{each.group}/{each.version}".lstrip("/")
    for each in build_builtin_resource_table().list_storage_version_resources()
}
CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}


def obj(kind, name="web", metadata=None, **fields):
    return {
        "apiVersion": VERSIONS.get(kind, "example.com/v1"),
        "kind": kind,
        "metadata": {"name": name, **(metadata or {})},
        **fields,
    }


def deployment(name="web", replicas=1, container=None, annotations=None, **spec):
    template = {
        "metadata": {"labels": {"app": name}, "annotations": annotations or {}},
        "spec": {"containers": [{"name": "c", "image": "i", **(container or {})}], **spec},
    }
    return obj(
        "Deployment",
        name,
        spec={"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": template},
    )


def service(name="web", **spec):
    return obj("Service", name, spec={"selector": {"app": name}, "ports": [{"port": 443}], **spec})


def webhook():
    """It has no server, so it rejects whatever it matches."""
    rule = {
        "apiGroups": ["*"],
        "apiVersions": ["*"],
        "operations": ["CREATE"],
        "resources": ["secrets", "clusterroles"],
    }
    hook = {
        "name": "a.example.com",
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
        "clientConfig": {"service": {"namespace": "default", "name": "absent"}},
        "rules": [rule],
    }
    return obj("ValidatingWebhookConfiguration", webhooks=[hook])


def page_crd():
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    version = {
        "name": "v1",
        "served": True,
        "storage": True,
        "subresources": {"status": {}},
        "schema": schema,
    }
    spec = {
        "group": "example.com",
        "names": {"kind": "Page", "plural": "pages"},
        "scope": "Namespaced",
        "versions": [version],
    }
    return obj("CustomResourceDefinition", "pages.example.com", spec=spec)


def save(*documents):
    Path("app.yaml").write_text("\n---\n".join(map(json.dumps, documents)), encoding="utf-8")
    return Path("app.yaml")


def save_steps(objects, *steps, **workload):
    return save(
        {"workloads": [{"name": "a", "manifest": objects, **workload}], "steps": [{"create": "a"}, *steps]}
    )
