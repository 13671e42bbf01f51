"""Builds the objects that NetworkPolicies are about, in the API's own words."""

import msgspec

from kube.api.defaults import get_defaulter
from kube.api.types.core_v1 import Namespace, Pod
from kube.api.types.networking_v1 import NetworkPolicy


def namespace(name, **labels):
    return msgspec.convert({"metadata": {"name": name, "labels": labels}}, Namespace)


def pod(
    name,
    *ips,
    within="default",
    node="node-1",
    uid="",
    ports=(),
    phase="Running",
    host_network=False,
    **labels,
):
    spec = {
        "nodeName": node,
        "hostNetwork": host_network,
        "containers": [
            {"name": "main", "ports": [{"name": each, "containerPort": number} for each, number in ports]}
        ],
    }
    metadata = {"name": name, "namespace": within, "labels": labels, "uid": uid or name}
    status = {"phase": phase, "podIPs": [{"ip": ip} for ip in ips]}
    return msgspec.convert({"metadata": metadata, "spec": spec, "status": status}, Pod)


def policy(name, selected=None, within="default", **spec):
    """``selected`` has the labels of the pods, or None for all pods of the namespace."""
    selector = {"matchLabels": selected} if selected else {}
    body = {"metadata": {"name": name, "namespace": within}, "spec": {"podSelector": selector, **spec}}
    return get_defaulter(NetworkPolicy)(msgspec.convert(body, NetworkPolicy))
