"""Derives invalid variants of every stored kind from the resource table and the table of fields.

A variant is a valid object in which one field is missing, repeated or has a bad value.
"""

import re
from collections.abc import Iterator
from copy import deepcopy
from functools import cache
from itertools import pairwise
from typing import NamedTuple
from uuid import NAMESPACE_URL, uuid5

from kube.api.resources import OPTIONAL_VERSIONS, Resource, build_builtin_resource_table
from kube.api.schema import fields_of
from tests.apiserver.every_resource import HOOK, ONCE, POD, WHEN
from tests.integration.extreme_objects import least, step

RUNTIME_CONFIG = dict.fromkeys(OPTIONAL_VERSIONS, True)
TABLE = build_builtin_resource_table(RUNTIME_CONFIG)
SHARED, LIMITED = "shared", "limited"
"""The namespace of the healthy neighbours, and that of the kinds whose purpose is to refuse pods."""
BAD = "not valid!"
MISSING = object()
BAD_VALUES = {
    "string": (BAD, ""),
    "int32": (-1, 0),
    "int64": (-1, 0),
    "bool": (True,),
    "IntOrString": (BAD, "x%", -1),
    "Quantity": ("-1",),
    "Time": (WHEN,),
    "MicroTime": ("2026-01-02T03:04:05.000006Z",),
    "Raw": ({}, [BAD]),
}
LEGACY_VALUES = {
    r"ip|.*IPs?|address(es)?": "010.096.000.020",
    r"cidrs?|except|.*CIDRs?|.*Ranges": "010.200.000.1/24",
}
"""Values that older releases accepted, by the name of the field."""
IDENTITY = {"apiVersion", "kind", "name", "namespace", "uid", "resourceVersion", "finalizers"}
"""The API server has always set or required these fields, and an unknown finalizer is meant to keep its object."""

WEB = {"matchLabels": {"app": "web"}}
TERM = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": "other"}}}
NODES = {"nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/os", "operator": "Exists"}]}]}
SPREAD = {**TERM, "maxSkew": 1, "whenUnsatisfiable": "ScheduleAnyway"}
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
CONTAINER = {
    "name": "c",
    "image": "app",
    "ports": [{"name": "http", "containerPort": 80}],
    "env": [{"name": "A", "value": "a"}],
    "resources": {"requests": {"cpu": "1m"}, "limits": {"cpu": "1"}},
    "livenessProbe": {"httpGet": {"port": 80}},
    "volumeMounts": [{"name": "v", "mountPath": "/v"}],
}
RICH_POD = {
    "containers": [CONTAINER],
    "volumes": [{"name": "v", "emptyDir": {}}],
    "affinity": {
        "podAntiAffinity": {REQUIRED: [{**TERM, "namespaces": ["other"]}]},
        "nodeAffinity": {REQUIRED: NODES},
    },
    "topologySpreadConstraints": [SPREAD],
}
RUNNING = {
    "phase": "Running",
    "qosClass": "Burstable",
    "startTime": WHEN,
    "containerStatuses": [
        {"name": "c", "image": "app", "ready": True, "state": {"running": {"startedAt": WHEN}}}
    ],
}
CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
PODS = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["podtemplates"]}
WEBHOOK = {
    **HOOK,
    "clientConfig": {"service": {"namespace": "none", "name": "none"}},
    "rules": [PODS],
    "failurePolicy": "Ignore",
}
CPU = {
    "type": "Resource",
    "resource": {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": 50}},
}
ADDITIONS = {
    "pods": (
        {"spec": RICH_POD, "status": {"phase": "Pending", "qosClass": "Burstable"}},
        {"spec": {**RICH_POD, "nodeName": "node-0"}, "status": RUNNING},
    ),
    "services": (
        {"spec": {"selector": {"app": "web"}}},
        {"spec": {"type": "LoadBalancer", "clusterIP": "10.96.0.20", "clusterIPs": ["10.96.0.20"], "sessionAffinity": "ClientIP"},
         "status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}}},
    ),
    "poddisruptionbudgets": (
        {"spec": {"selector": WEB}},
        {"spec": {"selector": WEB, "minAvailable": None, "maxUnavailable": 1}},
    ),
    "statefulsets": ({"spec": {"volumeClaimTemplates": [{"metadata": {"name": "v"}, "spec": CLAIM}]}},),
    "jobs": (
        {"spec": {"selector": {"matchLabels": {"job": "j"}}, "template": {"metadata": {"labels": {"job": "j"}}}}},
        {"spec": {"completionMode": "Indexed", "completions": 1, "selector": {"matchLabels": {"job": "j"}},
                  "template": {"metadata": {"labels": {"job": "j"}}, "spec": ONCE}}},
    ),
    "horizontalpodautoscalers": ({"spec": {"scaleTargetRef": {"name": "scaled"}, "metrics": [CPU]}},),
    "controllerrevisions": ({"metadata": {"labels": {"app": "db"}}, "data": {"spec": {"template": {"spec": POD}}}},),
    "persistentvolumeclaims": ({"spec": {"storageClassName": ""}}, {"spec": {"storageClassName": "standard"}}),
    "persistentvolumes": ({"spec": {"nodeAffinity": {"required": NODES}}}, {"spec": {"storageClassName": "standard", "capacity": {"storage": "1Mi"}}}),
    "endpointslices": ({"metadata": {"labels": {"kubernetes.io/service-name": "web"}}},),
    "resourceslices": ({"spec": {"nodeName": "node-0", "devices": [{"name": "a"}]}},),
    "resourceclaims": ({"status": None}, {}),
    "devicetaintrules": ({"spec": {"deviceSelector": {"driver": "d.example.com"}}},),
    "clusterroles": ({"aggregationRule": {"clusterRoleSelectors": [WEB]}},),
    "rolebindings": ({"subjects": [{"kind": "Group", "name": "system:authenticated"}]},),
    "networkpolicies": ({"spec": {"ingress": [{"from": [{"ipBlock": {"cidr": "10.0.0.0/8"}}], "ports": [{"port": 80}]}]}},),
    "validatingadmissionpolicies": ({"spec": {"matchConstraints": {"resourceRules": [PODS]}}},),
    "mutatingadmissionpolicies": ({"spec": {"matchConstraints": {"resourceRules": [PODS]}}},),
    "validatingadmissionpolicybindings": ({"spec": {"policyName": "healthy"}},),
    "mutatingadmissionpolicybindings": ({"spec": {"policyName": "healthy"}},),
    "validatingwebhookconfigurations": ({"webhooks": [WEBHOOK]},),
    "mutatingwebhookconfigurations": ({"webhooks": [WEBHOOK]},),
    "podgroups": ({"spec": {"schedulingPolicy": {"gang": {"minCount": 1}}}},),
}  # fmt: skip
"""Merge patches that make the minimal object of a resource concern other objects. Each gives one valid object."""


def merged(tree, patch):
    if not isinstance(patch, dict):
        return deepcopy(patch)
    both = dict(tree) if isinstance(tree, dict) else {}
    both |= {key: merged(both.get(key), value) for key, value in patch.items()}
    return {key: value for key, value in both.items() if value is not None}


def stored(resource, name, tree):
    """The tree with the identity of a stored object."""
    namespace = LIMITED if resource.plural in ("resourcequotas", "limitranges") else SHARED
    metadata = {
        "name": name,
        "namespace": namespace if resource.namespaced else "",
        "uid": str(uuid5(NAMESPACE_URL, f"{resource.plural}/{name}")),
        "creationTimestamp": WHEN,
    }
    return merged({"apiVersion": resource.api_version, "kind": resource.kind, "metadata": metadata}, tree)


def stored_resources():
    """One version of each kind."""
    return [each for each in TABLE if TABLE.storage_resource_for(each) is each and each.stored]


class Variant(NamedTuple):
    resource: Resource
    name: str
    base: dict
    path: tuple
    value: object

    def tree(self):
        made = stored(self.resource, self.name, self.base)
        put(made, self.path, self.value)
        return made

    def __str__(self):
        change = "is missing" if self.value is MISSING else f"= {self.value}"
        return f"{self.name}: {'.'.join(map(str, self.path))} {change}"


@cache
def all_variants() -> list[Variant]:
    return [each for resource in stored_resources() for each in variants(resource)]


def variants(resource) -> Iterator[Variant]:
    module, _, name = resource.type_reference.partition(":")
    fields = fields_of("/".join(module.rpartition(".")[2].rsplit("_", 1)), name)
    tree, status = least(resource) or ({}, None)
    number = 0
    for addition in ADDITIONS.get(resource.plural, ({},)):
        base = merged(merged(tree, {"status": status}), addition)
        for path, value in changes(fields, stored(resource, "", base), (), set()):
            number += 1
            yield Variant(resource, f"{resource.singular}-x{number}", base, path, value)


def changes(fields, tree, path, seen):
    """Yield paths with their new values. A type that the base lacks is visited once."""
    for field in fields:
        if field.json in IDENTITY and path in ((), ("metadata",)):
            continue
        here, known, type_ = (*path, field.json), step(tree, field.json), field.type
        wrappers = [each for each in type_.wrappers if each != "*"]
        if known is not None and here != ("metadata",):
            yield here, MISSING
        if isinstance(known, list):
            yield here, known * 2
        if type_.name == "byte":
            yield here, wrapped("AA==", wrappers[:-1])
            continue
        values = ({},) if type_.is_struct else BAD_VALUES.get(type_.name, ())
        if type_.name == "string":
            values += tuple(value for name, value in LEGACY_VALUES.items() if re.fullmatch(name, field.json))
        for value in values:
            if here != ("metadata",) and (value != "" or wrappers or "*" in type_.wrappers):
                yield here, wrapped(value, wrappers)
        is_new = (type_.package, type_.name) not in seen or known is not None
        # The controllers only copy the spec of a template.
        is_copied = type_.name == "PodSpec" and path != ()
        if type_.is_struct and is_new and not is_copied:
            if type_.name not in ("LabelSelector", "LabelSelectorRequirement"):
                seen.add((type_.package, type_.name))
            below = tuple(0 if each == "[]" else "a" for each in wrappers)
            for key in below:
                known = step(known, key)
            yield from changes(fields_of(type_.package, type_.name), known, (*here, *below), seen)


def wrapped(value, wrappers):
    for each in reversed(wrappers):
        value = [value] if each == "[]" else {BAD: value, "cpu": value}
    return value


def put(tree, path, value):
    for key, following in pairwise(path):
        if not step(tree, key):
            tree[key] = [None] if following == 0 else {}
        tree = tree[key]
    if value is MISSING:
        del tree[path[-1]]
    else:
        tree[path[-1]] = deepcopy(value)


POOL = {
    "spec": {"replicas": 1, "size": "small", "ports": [{"name": "a"}]},
    "status": {"replicas": 1, "selector": "app=pool", "conditions": [{"type": "Ready", "status": "True"}]},
}


def schema_of(tree):
    """Every field is required."""
    if isinstance(tree, dict):
        properties = {key: schema_of(value) for key, value in tree.items()}
        return {"type": "object", "properties": properties, "required": list(tree)}
    if isinstance(tree, list):
        keyed = {"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": [next(iter(tree[0]))]}
        return {"type": "array", "items": schema_of(tree[0]), **keyed}
    rule = "self >= 0" if isinstance(tree, int) else "!self.contains('!')"
    bounded = {"type": "integer"} if isinstance(tree, int) else {"type": "string", "maxLength": 20}
    return {**bounded, "x-kubernetes-validations": [{"rule": rule}]}


def custom_changes(tree, path=()):
    """The schema of a CRD may have changed in any way since its objects were stored."""
    for key, known in enumerate(tree) if isinstance(tree, list) else tree.items():
        for value in (MISSING, None, BAD, -1, known * 2 if isinstance(known, list) else [BAD]):
            yield (*path, key), value
        if isinstance(known, dict | list):
            yield from custom_changes(known, (*path, key))


def custom_trees():
    """A CRD, a valid object and its invalid variants, and the objects whose controllers read them."""
    scale = {"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas", "labelSelectorPath": ".status.selector"}  # fmt: skip
    version = {"name": "v1", "served": True, "storage": True, "subresources": {"status": {}, "scale": scale}}
    spec = {
        "group": "example.org",
        "scope": "Namespaced",
        "names": {"plural": "pools", "kind": "Pool"},
        "versions": [{**version, "schema": {"openAPIV3Schema": schema_of(POOL)}}],
    }
    status = {
        "acceptedNames": {**spec["names"], "singular": "pool", "listKind": "PoolList"},
        "conditions": [{"type": each, "status": "True"} for each in ("NamesAccepted", "Established")],
    }
    yield stored(TABLE.resolve("crd")[0], "pools.example.org", {"spec": spec, "status": status})
    metadata = [(("metadata", "labels"), {"a": BAD}), (("metadata", "generation"), -1)]
    for number, (path, value) in enumerate([(("spec", "replicas"), 1), *metadata, *custom_changes(POOL)]):
        name = f"pool-x{number}" if number else "healthy"
        target = {"apiVersion": "example.org/v1", "kind": "Pool", "name": name}
        pool = stored(TABLE.resolve("cm")[0], name, {"apiVersion": "example.org/v1", "kind": "Pool", **POOL})
        put(pool, path, value)
        yield pool
        owner = {**target, "uid": pool["metadata"]["uid"], "controller": True, "blockOwnerDeletion": True}
        for kind, tree in {
            "pod": {"metadata": {"labels": {"pool": name}, "ownerReferences": [owner]}, "spec": POD},
            "pdb": {"spec": {"maxUnavailable": 1, "selector": {"matchLabels": {"pool": name}}}},
            "hpa": {"spec": {"scaleTargetRef": target, "minReplicas": 2, "maxReplicas": 3}},
        }.items():
            yield stored(TABLE.resolve(kind)[0], name, tree)
