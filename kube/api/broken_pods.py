"""Decides whether a pod is broken, for ``Cluster.health``, ``kube why`` and benchmarks."""

from typing import Any, Final

_STARTING_REASONS: Final = ("", "ContainerCreating", "PodInitializing")
_LOST_REASONS: Final = ("ContainerStatusUnknown", "Unknown")
"""The kubelet and containerd report these, with an invented exit code, for a container that ended with its node."""


def find_broken_containers(pod: Any) -> list[Any]:
    """Returns the statuses of the containers that are down for a reason of their own. A pod with one is broken.

    Such a container has failed or can't start. One that starts, has succeeded, or only fails a probe is not
    broken. ``pod`` is a Pod, or any object with the fields that are read here.
    """
    statuses = (*pod.status.init_container_statuses, *pod.status.container_statuses)
    return [each for each in statuses if _is_broken(each.state)]


def _is_broken(state: Any) -> bool:
    if state.terminated is not None:
        return state.terminated.exit_code != 0 and state.terminated.reason not in _LOST_REASONS
    return state.waiting is not None and state.waiting.reason not in _STARTING_REASONS
