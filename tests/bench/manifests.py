import json
from pathlib import Path

from kube.api.resources import build_builtin_resource_table
from kube.bench.inputs.plan import Plan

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


def plan_of(objects, *steps, namespace=None, setup=None, other=None, **workload):
    """The workload ``a`` has the objects, and ``b`` has ``other``. Both are created before the steps."""
    workloads = [{"name": "a", "manifest": objects, **workload}]
    if other:
        workloads.append({"name": "b", "manifest": other})
    creates = [{"create": each["name"]} for each in workloads]
    return Plan(
        save({"setup": setup, "workloads": workloads, "steps": [*creates, *steps]}), namespace=namespace
    )


def patch_step(**body):
    return {"patch": "a", "with": body}


def pod(name="web", metadata=None, **spec):
    return obj("Pod", name, metadata, spec=deployment(**spec)["spec"]["template"]["spec"])


def workload(kind, name="web", pod_spec=None, **spec):
    """Returns another kind with a pod template."""
    spec["template"] = deployment(name, **(pod_spec or {}))["spec"]["template"]
    return obj(kind, name, spec={"jobTemplate": {"spec": spec}} if kind == "CronJob" else spec)


def pvc(name="web", **spec):
    return obj("PersistentVolumeClaim", name, spec=CLAIM | spec)


def mounts(*claims):
    return [{"name": name, "persistentVolumeClaim": {"claimName": name}} for name in claims]


def custom(tree):
    """Returns a custom resource that has the kind and the fields of a built-in object."""
    return tree | {"apiVersion": "example.com/v1"}
