"""Chooses the same pod, container and port as kubectl for a target such as ``deployment/web`` or
``service/web``.

Modelled on ``polymorphichelpers`` and ``cmd/portforward`` in k8s.io/kubectl.
"""

from collections.abc import Mapping
from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.pods import find_port, is_pod_active, is_pod_ready
from kube.api.types.core_v1 import Pod, PodPortForwardOptions, Service
from kube.apimachinery import labels
from kube.apimachinery.errors import NOT_FOUND, ApiError, bad_request
from kube.apimachinery.meta.accessor import find_condition
from kube.client.interface import ApiRequest
from kube.client.typed import TypedClient

_DEFAULT_CONTAINER: Final = "kubectl.kubernetes.io/default-container"


async def build_pod_request(client: TypedClient, obj: Any, subresource: str, wish: Any) -> ApiRequest:
    """Builds the request for a pod subresource. ``wish`` is the subresource's options object, or the port in
    the case of ``portforward``. Raises ApiError.
    """
    pod = await _select_pod(client, obj)
    if subresource != "portforward":
        options = replace(wish, container=wish.container or get_default_container(pod))
    elif pod.status.phase == "Running":
        options = PodPortForwardOptions(ports=(_resolve_port(obj, pod, wish),))
    else:
        raise bad_request(f"pod {pod.metadata.name} is {pod.status.phase}: wait until it is running")
    return ApiRequest(
        verb="get" if subresource == "log" else "create",
        resource=client.resource(Pod),
        namespace=pod.metadata.namespace,
        name=pod.metadata.name,
        subresource=subresource,
        body=options,
    )


def get_default_container(pod: Pod) -> str:
    return pod.metadata.annotations.get(_DEFAULT_CONTAINER) or pod.spec.containers[0].name


async def _select_pod(client: TypedClient, obj: Any) -> Pod:
    """Returns the object if it is a pod, and otherwise one of the pods it selects, preferring a ready one.
    Raises ApiError.
    """
    if isinstance(obj, Pod):
        return obj
    what = f"{obj.kind} {obj.metadata.name}"
    given = getattr(getattr(obj, "spec", None), "selector", None)
    if not given:
        raise bad_request(f"{what} has no pod selector: name one of its pods")
    selector = (
        labels.selector_from_set(given) if isinstance(given, Mapping) else labels.from_label_selector(given)
    )
    pods = await client.list(Pod, namespace=obj.metadata.namespace, label_selector=str(selector))
    if not pods:
        failure = find_condition(obj.status.conditions, "Failed") if obj.kind == "Job" else None
        why = " yet" if failure is None else f", and has failed: {failure.reason}"
        raise ApiError(404, NOT_FOUND, f"{what} has no pods{why}")
    candidates = list(pods)
    if obj.kind == "Job":  # among equals, the last attempt says how the Job ended
        candidates.sort(key=lambda pod: pod.metadata.creation_timestamp or "", reverse=True)
    return max(
        candidates, key=lambda pod: (is_pod_active(pod), is_pod_ready(pod), pod.status.phase != "Pending")
    )


def _resolve_port(obj: Any, pod: Pod, port: int | str) -> int:
    """Resolves a port number or name to a container port number. For a Service, ``port`` refers to a Service
    port. Raises ApiError.
    """
    # A string of digits is a port number, since port names must contain a letter.
    if isinstance(port, str) and port.isdecimal():
        port = int(port)
    if isinstance(port, int) and not 0 < port < 1 << 16:
        raise bad_request(f"a port is between 1 and 65535, not {port}")
    if isinstance(obj, Service):
        known = [each for each in obj.spec.ports if port in (each.port, each.name)]
        if not known:
            there = ", ".join(str(each.port) for each in obj.spec.ports)
            raise bad_request(f"Service {obj.metadata.name} has no port {port!r}: it has {there}")
        port = known[0].target_port
    number = find_port(pod, port)
    if number is None:
        raise bad_request(f"pod {pod.metadata.name} has no port with the name {port!r}")
    return number
