"""Decides which namespaces a copy of an application has, and what all copies share. Does no I/O."""

import re
from collections import Counter
from collections.abc import Iterator

from kube.bench.inputs.sources import COPY, CRD, Source, build_tree, get_map

_UNIQUE_KINDS = (CRD, "APIService", "CSIDriver")
"""The name of such an object says what it serves, so it can't be changed."""
_CLASSES = (
    "DeviceClass",
    "GatewayClass",
    "IngressClass",
    "PriorityClass",
    "RuntimeClass",
    "StorageClass",
    "VolumeAttributesClass",
)


def can_exist_only_once(source: Source, *, keeps_names: bool) -> bool:
    if COPY in source.name:
        return False
    return source.kind in _UNIQUE_KINDS or (keeps_names and source.kind in _CLASSES)


def add_namespaces(sources: list[Source]) -> list[Source]:
    """Puts a Namespace in front for each one that the objects use, the main one first.

    The main namespace is the one with the most objects. It also gets those that name none.
    """
    declared = {each.name: each for each in sources if each.builtin_kind == "Namespace"}
    objects = [each for each in sources if each.builtin_kind != "Namespace"]
    used = Counter([*declared, *(each.namespace for each in objects if each.namespace)])
    names = [name for name, _ in used.most_common()]
    if set(names) <= {"kube-system"} and any(each.is_namespaced and not each.namespace for each in objects):
        names.insert(0, "default")
    for each in objects:
        if each.is_namespaced:
            each.namespace = each.namespace or names[0]
    namespaces = [
        declared.get(name) or objects[0].build_dependency(build_tree("Namespace", name), is_namespaced=False)
        for name in names
    ]
    # Kubernetes rejects pods until a controller has created this account, which would delay the copy.
    accounts = {
        each.namespace: each.build_dependency(build_tree("ServiceAccount", "default"))
        for each in objects
        if each.pod and get_map(each.pod, "spec").get("serviceAccountName") in (None, "", "default")
    }
    accounts |= {each.namespace: each for each in objects if each.is_scaffolding}
    return [*namespaces, *accounts.values(), *(each for each in objects if not each.is_scaffolding)]


def describe_broken_references(sources: list[Source]) -> Iterator[str]:
    """Yields a warning for each setting that seems to name a Service which numbered names rename."""
    services = [each.name for each in sources if each.builtin_kind == "Service" and COPY not in each.name]
    for source in sources:
        settings = dict(get_map(source.tree, "data")) if source.kind == "ConfigMap" else {}
        for container in source.decode_pod().spec.containers:
            settings |= {each.name: each.value for each in container.env}
            settings[f"An argument of {container.name}"] = " ".join(container.args)
        for service in services:
            for key, value in settings.items():
                if re.search(
                    rf"(^|[\s=@,]|//){re.escape(service)}(?!\.[\w-]+(\.svc|:\d))($|[\s.:/,])", str(value)
                ):
                    yield (
                        f"{key} in {source.reference} names the Service {service}, but each copy's has a numbered "
                        f"name. Write {service}-{COPY} in both places, or give each copy a namespace."
                    )
