"""The workloads of `cluster/scaling`. Each returns the objects of one unit, which differ from all other units."""

from base64 import b64encode
from collections.abc import Callable
from functools import cache
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding

Manifest = dict[str, Any]
RBAC = "rbac.authorization.k8s.io/v1"
ADMISSION = "admissionregistration.k8s.io/v1"
DEVICES = "resource.k8s.io/v1"
HOSTNAME = "kubernetes.io/hostname"


def name(n: int) -> str:
    return f"unit-{n}"


def labels(n: int) -> dict[str, str]:
    """One label is common to all units, as in most charts."""
    return {"app": "shop", "unit": name(n)}


def selector(n: int) -> Manifest:
    return {"matchLabels": labels(n)}


def manifest(api_version: str, kind: str, n: int, **fields: Any) -> Manifest:
    return {
        "apiVersion": api_version,
        "kind": kind,
        "metadata": {"name": name(n), "labels": labels(n)},
        **fields,
    }


def pod_spec(n: int, **spec: Any) -> Manifest:
    container = {"name": "app", "image": "app:1", "env": [{"name": "UNIT", "value": name(n)}]}
    return {"containers": [container], **spec}


def pod(n: int, **spec: Any) -> Manifest:
    return manifest("v1", "Pod", n, spec=pod_spec(n, **spec))


def template(n: int, **spec: Any) -> Manifest:
    return {"metadata": {"labels": labels(n)}, "spec": pod_spec(n, **spec)}


def workload(kind: str, n: int, **spec: Any) -> Manifest:
    return manifest("apps/v1", kind, n, spec={"selector": selector(n), "template": template(n, **spec)})


def job_spec(n: int) -> Manifest:
    return {"template": template(n, restartPolicy="Never")}


def autoscaler(n: int) -> list[Manifest]:
    target = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": name(n)}
    spec = {"scaleTargetRef": target, "maxReplicas": 1}
    return [workload("ReplicaSet", n), manifest("autoscaling/v2", "HorizontalPodAutoscaler", n, spec=spec)]


def spread_pod(n: int) -> list[Manifest]:
    constraint = {
        "maxSkew": 1,
        "topologyKey": HOSTNAME,
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": selector(n),
    }
    return [pod(n, topologySpreadConstraints=[constraint])]


def anti_affine_pod(n: int) -> list[Manifest]:
    terms = [{"topologyKey": HOSTNAME, "labelSelector": selector(n)}]
    return [pod(n, affinity={"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}})]


def volume_claim(n: int, **spec: Any) -> list[Manifest]:
    spec |= {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": f"{n + 1}Mi"}}}
    volume = {"name": "data", "persistentVolumeClaim": {"claimName": name(n)}}
    return [manifest("v1", "PersistentVolumeClaim", n, spec=spec), pod(n, volumes=[volume])]


def static_volume(n: int) -> list[Manifest]:
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "capacity": {"storage": f"{n + 1}Mi"},
        "hostPath": {"path": f"/{name(n)}"},
    }
    claim = volume_claim(n, storageClassName="", selector=selector(n))
    return [manifest("v1", "PersistentVolume", n, spec=spec), *claim]


def bound_role(kind: str, n: int) -> list[Manifest]:
    rule = {"apiGroups": [""], "resources": ["pods"], "verbs": ["get"], "resourceNames": [name(n)]}
    binding = {"roleRef": {"kind": kind, "name": name(n)}, "subjects": [{"kind": "User", "name": name(n)}]}
    return [manifest(RBAC, kind, n, rules=[rule]), manifest(RBAC, f"{kind}Binding", n, **binding), pod(n)]


def crd(n: int) -> list[Manifest]:
    version = {
        "name": "v1",
        "served": True,
        "storage": True,
        "schema": {"openAPIV3Schema": {"type": "object"}},
    }
    names = {"plural": f"things{n}", "kind": f"Thing{n}"}
    spec = {"group": "example.com", "scope": "Namespaced", "names": names, "versions": [version]}
    metadata = {"name": f"things{n}.example.com", "labels": labels(n)}
    return [manifest("apiextensions.k8s.io/v1", "CustomResourceDefinition", n, metadata=metadata, spec=spec)]


def admission_rules(n: int) -> list[Manifest]:
    return [
        {
            "apiGroups": ["example.com"],
            "apiVersions": ["v1"],
            "operations": ["CREATE"],
            "resources": [f"things{n}"],
        }
    ]


def admission_policy(n: int) -> list[Manifest]:
    policy = {
        "matchConstraints": {"resourceRules": admission_rules(n)},
        "validations": [{"expression": f"object.size < {n}"}],
    }
    binding = {"policyName": name(n), "validationActions": ["Deny"]}
    return [
        manifest(ADMISSION, "ValidatingAdmissionPolicy", n, spec=policy),
        manifest(ADMISSION, "ValidatingAdmissionPolicyBinding", n, spec=binding),
    ]


def webhook(n: int) -> list[Manifest]:
    hook = {
        "name": f"{name(n)}.example.com",
        "rules": admission_rules(n),
        "clientConfig": {"service": {"namespace": "default", "name": name(n)}},
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
    }
    return [
        manifest(ADMISSION, f"{stage}WebhookConfiguration", n, webhooks=[hook])
        for stage in ("Mutating", "Validating")
    ]


def device_claim(n: int) -> list[Manifest]:
    pool = {"name": name(n), "generation": 1, "resourceSliceCount": 1}
    devices = {
        "driver": "example.com",
        "nodeName": f"node-{n % 48 + 1}",
        "pool": pool,
        "devices": [{"name": "gpu"}],
    }
    request = {"name": "gpu", "exactly": {"deviceClassName": name(n)}}
    return [
        manifest(DEVICES, "DeviceClass", n, spec={}),
        manifest(DEVICES, "ResourceSlice", n, spec=devices),
        manifest(DEVICES, "ResourceClaim", n, spec={"devices": {"requests": [request]}}),
        pod(n, resourceClaims=[{"name": "gpu", "resourceClaimName": name(n)}]),
    ]


@cache
def certificate_request() -> str:
    builder = x509.CertificateSigningRequestBuilder(x509.Name.from_rfc4514_string("CN=unit"))
    return b64encode(builder.sign(Ed25519PrivateKey.generate(), None).public_bytes(Encoding.PEM)).decode()


def signing_request(n: int) -> list[Manifest]:
    spec = {
        "request": certificate_request(),
        "signerName": f"example.com/{name(n)}",
        "usages": ["client auth"],
    }
    return [manifest("certificates.k8s.io/v1", "CertificateSigningRequest", n, spec=spec)]


def endpoints(n: int) -> list[Manifest]:
    subset = {"addresses": [{"ip": f"10.9.{n // 250}.{n % 250 + 1}"}], "ports": [{"port": 80}]}
    return [
        manifest("v1", "Service", n, spec={"ports": [{"port": 80}]}),
        manifest("v1", "Endpoints", n, subsets=[subset]),
    ]


WORKLOADS: dict[str, Callable[[int], list[Manifest]]] = {
    "Pod": lambda n: [pod(n)],
    "PodTopologySpread": spread_pod,
    "PodAntiAffinity": anti_affine_pod,
    "Deployment": lambda n: [workload("Deployment", n)],
    "ReplicaSet": lambda n: [workload("ReplicaSet", n)],
    "ReplicaSetBesideOrphans": lambda n: [
        workload("ReplicaSet", n),
        pod(n, schedulerName="none") | {"metadata": {"name": name(n)}},  # it takes no room on a node
    ],
    "StatefulSet": lambda n: [workload("StatefulSet", n)],
    "DaemonSet": lambda n: [workload("DaemonSet", n, nodeSelector={HOSTNAME: f"node-{n % 48 + 1}"})],
    "ReplicationController": lambda n: [
        manifest("v1", "ReplicationController", n, spec={"template": template(n)})
    ],
    "Job": lambda n: [manifest("batch/v1", "Job", n, spec=job_spec(n))],
    "CronJob": lambda n: [
        manifest(
            "batch/v1", "CronJob", n, spec={"schedule": "0 0 29 2 *", "jobTemplate": {"spec": job_spec(n)}}
        )
    ],
    "HorizontalPodAutoscaler": autoscaler,
    "Service": lambda n: [
        manifest("v1", "Service", n, spec={"selector": labels(n), "ports": [{"port": 80}]}),
        pod(n),
    ],
    "Endpoints": endpoints,
    "PodDisruptionBudget": lambda n: [
        manifest("policy/v1", "PodDisruptionBudget", n, spec={"selector": selector(n), "minAvailable": 1}),
        pod(n),
    ],
    "ConfigMap": lambda n: [
        manifest("v1", "ConfigMap", n),
        pod(n, volumes=[{"name": "data", "configMap": {"name": name(n)}}]),
    ],
    "Secret": lambda n: [
        manifest("v1", "Secret", n),
        pod(n, volumes=[{"name": "data", "secret": {"secretName": name(n)}}]),
    ],
    "ServiceAccount": lambda n: [manifest("v1", "ServiceAccount", n), pod(n, serviceAccountName=name(n))],
    "PersistentVolumeClaim": volume_claim,
    "PersistentVolume": static_volume,
    "StorageClass": lambda n: [
        manifest("storage.k8s.io/v1", "StorageClass", n, provisioner=f"example.com/{name(n)}")
    ],
    "PriorityClass": lambda n: [
        manifest("scheduling.k8s.io/v1", "PriorityClass", n, value=n),
        pod(n, priorityClassName=name(n)),
    ],
    "RuntimeClass": lambda n: [
        manifest("node.k8s.io/v1", "RuntimeClass", n, handler="runc"),
        pod(n, runtimeClassName=name(n)),
    ],
    "ResourceClaim": device_claim,
    "ResourceQuota": lambda n: [manifest("v1", "ResourceQuota", n, spec={"hard": {"pods": str(n + 1)}})],
    "LimitRange": lambda n: [
        manifest("v1", "LimitRange", n, spec={"limits": [{"type": "Pod", "max": {"cpu": str(n + 1)}}]})
    ],
    "Role": lambda n: bound_role("Role", n),
    "ClusterRole": lambda n: bound_role("ClusterRole", n),
    "CertificateSigningRequest": signing_request,
    "Namespace": lambda n: [manifest("v1", "Namespace", n)],
    "Node": lambda n: [manifest("v1", "Node", n)],
    "CustomResourceDefinition": crd,
    "ValidatingAdmissionPolicy": admission_policy,
    "WebhookConfiguration": webhook,
    "NamespaceOfPods": lambda n: [pod(n)],
}
