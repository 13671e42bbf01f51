"""A rule for containers must also hold for init containers. Shared fixtures repeat their checks with these."""

from msgspec.structs import replace

from kube.api.defaults import apply_defaults
from kube.api.types.core_v1 import Container, Pod, PodSpec

MAIN = apply_defaults(
    Pod(spec=PodSpec(containers=(Container(name="both-lists", image="i"),)))
).spec.containers


def move_to_init_containers(obj):
    """Returns a pod or workload whose containers are sidecars of a plain one, or None if it can't have any.

    Sidecars are the init containers that may have all the fields of a container, such as probes.
    """
    if isinstance(obj, PodSpec):
        if obj.init_containers or not obj.containers or any(each.restart_policy for each in obj.containers):
            return None
        sidecars = tuple(replace(each, restart_policy="Always") for each in obj.containers)
        return replace(obj, init_containers=sidecars, containers=MAIN)
    for name in ("spec", "template", "job_template"):
        if hasattr(obj, name) and (moved := move_to_init_containers(getattr(obj, name))):
            return replace(obj, **{name: moved})
    return None
