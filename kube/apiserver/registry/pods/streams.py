"""The ``log``, ``exec``, ``attach`` and ``portforward`` subresources. Resolves the node and container, to
which the HTTP handler then opens a stream.

Source of the semantics: pkg/registry/core/pod/strategy.go and pkg/registry/core/pod/rest.
"""

from typing import Any

import msgspec

from kube.api.helpers.pods import is_in_process_component
from kube.api.types.core_v1 import Pod, PodLogOptions
from kube.apimachinery import field
from kube.apimachinery.errors import bad_request, invalid
from kube.apimachinery.field import FieldError, Path
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.store import RegistryStore


class PodStream(msgspec.Struct, frozen=True):
    """The resolved target of a pod stream. ``options`` is the subresource's options object. ``container`` is
    "" for port-forward.
    """

    node: str
    namespace: str
    name: str
    container: str
    options: Any


class LogRest:
    def __init__(self, pods: RegistryStore) -> None:
        self._pods = pods

    async def connect(self, ctx: RequestContext, options: PodLogOptions, _path: str) -> PodStream | None:
        """Returns None if the pod has no log, because it is not scheduled yet or only stands for a component."""
        if errors := _log_option_errors(ctx, options):
            raise invalid("PodLogOptions", ctx.name, errors)
        pod = (await self._pods.get(ctx)).object
        container = resolve_container_name(pod, options.container)
        if not pod.spec.node_name or is_in_process_component(pod):
            return None
        if options.stream not in (None, "All"):  # kubelets cannot return stdout or stderr alone
            raise bad_request(
                f'unable to return the given log stream: "{options.stream}". '
                "Please enable PodLogsQuerySplitStreams feature gate in kubelet"
            )
        return PodStream(pod.spec.node_name, ctx.namespace, ctx.name, container, options)


class StreamRest:
    """Finds the node and container for an ``exec``, ``attach`` or ``portforward`` request."""

    def __init__(self, pods: RegistryStore) -> None:
        self._pods = pods

    async def connect(self, ctx: RequestContext, options: Any, _path: str) -> PodStream:
        pod = (await self._pods.get(ctx)).object
        container = ""
        if ctx.subresource != "portforward":
            container = resolve_container_name(pod, options.container)
        if not pod.spec.node_name:
            raise bad_request(f"pod {ctx.name} does not have a host assigned")
        return PodStream(pod.spec.node_name, ctx.namespace, ctx.name, container, options)


def resolve_container_name(pod: Pod, container: str) -> str:
    """Validates the container name, defaulting to the pod's only container. Raises ApiError 400."""
    spec, name = pod.spec, pod.metadata.name
    names = [each.name for each in (*spec.init_containers, *spec.containers)]
    names += [each.name for each in spec.ephemeral_containers]
    if container:
        if container not in names:
            raise bad_request(f"container {container} is not valid for pod {name}")
        return container
    if len(spec.containers) != 1:
        raise bad_request(
            f"a container name must be specified for pod {name}, choose one of: [{' '.join(names)}]"
        )
    return spec.containers[0].name


def _log_option_errors(ctx: RequestContext, options: PodLogOptions) -> list[FieldError]:
    """Validates the options of a log request, like upstream's ``ValidatePodLogOptions``."""
    errors: list[FieldError] = []
    if options.tail_lines is not None and options.tail_lines < 0:
        errors.append(
            field.invalid(Path("tailLines"), options.tail_lines, "must be greater than or equal to 0")
        )
    if options.limit_bytes is not None and options.limit_bytes < 1:
        errors.append(field.invalid(Path("limitBytes"), options.limit_bytes, "must be greater than 0"))
    if options.since_seconds is not None:
        if options.since_time is not None:
            why = "at most one of `sinceTime` or `sinceSeconds` may be specified"
            errors.append(field.forbidden(Path(""), why))
        elif options.since_seconds < 1:
            errors.append(
                field.invalid(Path("sinceSeconds"), options.since_seconds, "must be greater than 0")
            )
    if options.stream is not None and "PodLogsQuerySplitStreams" not in ctx.features:
        errors.append(field.forbidden(Path("stream"), "may not be specified"))
    elif options.stream not in (None, "All"):
        if options.stream not in ("Stderr", "Stdout"):
            errors.append(field.not_supported(Path("stream"), options.stream, ("All", "Stderr", "Stdout")))
        if options.tail_lines is not None:
            why = "`tailLines` and specific `stream` are mutually exclusive for now"
            errors.append(field.forbidden(Path(""), why))
    return errors
