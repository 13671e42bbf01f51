"""Computes a DaemonSet's status. Modelled on updateDaemonSetStatus in pkg/controller/daemon."""

from msgspec.structs import replace

from kube.api.helpers.pods import is_pod_ready
from kube.api.types.apps_v1 import DaemonSetStatus
from kube.controllers.daemonset.plan import DaemonSetSnapshot, sort_oldest_first


def calculate_daemon_set_status(view: DaemonSetSnapshot) -> DaemonSetStatus:
    daemon_set = view.daemon_set
    desired = scheduled = misplaced = ready = updated = available = 0
    for name, (run, _) in view.placements.items():
        pods = view.pods.get(name, ())
        if not run:
            misplaced += bool(pods)
            continue
        desired += 1
        if not pods:
            continue
        scheduled += 1
        pod = pods[0] if len(pods) == 1 else sort_oldest_first(pods)[0]
        updated += view.is_pod_up_to_date(pod)
        if is_pod_ready(pod):
            ready += 1
            available += not daemon_set.spec.min_ready_seconds or view.is_pod_available(pod)
    return replace(
        daemon_set.status,
        desired_number_scheduled=desired,
        current_number_scheduled=scheduled,
        number_misscheduled=misplaced,
        number_ready=ready,
        updated_number_scheduled=updated,
        number_available=available,
        number_unavailable=desired - available,
        observed_generation=daemon_set.metadata.generation,
    )
