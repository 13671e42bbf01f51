"""Defaults of containers: pull policy, ports, probes, hooks and environment.

Source of the semantics: pkg/apis/core/v1/defaults.go and the ``+default`` markers of core/v1.
"""

from typing import Any, Final

from msgspec.structs import replace

from kube.api.defaults.fields import apply_default_to_each, make_field_defaulter
from kube.api.defaults.quantities import default_resource_list
from kube.api.defaults.volumes import default_field_ref
from kube.api.helpers.images import default_pull_policy
from kube.api.types import core_v1 as v1

TERMINATION_MESSAGE_PATH: Final = "/dev/termination-log"
TERMINATION_MESSAGE_POLICY: Final = "File"

_HTTP_GET: Final = make_field_defaulter(path="/", scheme="HTTP")
_HOOK: Final = make_field_defaulter(http_get=_HTTP_GET)
_PROBE: Final = make_field_defaulter(
    timeout_seconds=1,
    period_seconds=10,
    success_threshold=1,
    failure_threshold=3,
    http_get=_HTTP_GET,
    grpc=make_field_defaulter(service=""),
)
_PROBES_AND_HOOKS: Final = make_field_defaulter(
    liveness_probe=_PROBE,
    readiness_probe=_PROBE,
    startup_probe=_PROBE,
    lifecycle=make_field_defaulter(post_start=_HOOK, pre_stop=_HOOK),
)


def default_container[AnyContainer: (v1.Container, v1.EphemeralContainer)](
    container: AnyContainer,
) -> AnyContainer:
    """Applies a container's defaults. This function runs on every pod write, so it avoids
    ``make_field_defaulter``, which would take twice as long.
    """
    changes: dict[str, Any] = {}
    if not container.image_pull_policy:
        changes["image_pull_policy"] = default_pull_policy(container.image)
    if not container.termination_message_path:
        changes["termination_message_path"] = TERMINATION_MESSAGE_PATH
    if not container.termination_message_policy:
        changes["termination_message_policy"] = TERMINATION_MESSAGE_POLICY
    if (
        container.ports
        and (ports := apply_default_to_each(container.ports, _default_port)) is not container.ports
    ):
        changes["ports"] = ports
    for variable in container.env:
        if variable.value_from is not None:
            if (env := apply_default_to_each(container.env, _default_env)) is not container.env:
                changes["env"] = env
            break
    resources = default_resources(container.resources)
    if resources is not container.resources:
        changes["resources"] = resources
    if (
        container.liveness_probe
        or container.readiness_probe
        or container.startup_probe
        or container.lifecycle
    ):
        container = _PROBES_AND_HOOKS(container)
    return replace(container, **changes) if changes else container


def _default_port(port: v1.ContainerPort) -> v1.ContainerPort:
    return port if port.protocol else replace(port, protocol="TCP")


def _default_env(variable: v1.EnvVar) -> v1.EnvVar:
    source = variable.value_from
    if source is None:
        return variable
    if source.field_ref is not None and not source.field_ref.api_version:
        source = replace(source, field_ref=default_field_ref(source.field_ref))
    if source.file_key_ref is not None and source.file_key_ref.optional is None:
        source = replace(source, file_key_ref=replace(source.file_key_ref, optional=False))
    return variable if source is variable.value_from else replace(variable, value_from=source)


def default_resources(resources: v1.ResourceRequirements) -> v1.ResourceRequirements:
    limits, requests = default_resource_list(resources.limits), default_resource_list(resources.requests)
    if limits is resources.limits and requests is resources.requests:
        return resources
    return replace(resources, limits=limits, requests=requests)
