"""How often users do each thing. A run has one of these activities."""

from collections.abc import Sequence
from typing import Final

from msgspec import Struct

from kube.api.types.apps_v1 import DaemonSet, Deployment, StatefulSet
from kube.api.types.batch_v1 import Job
from kube.api.types.core_v1 import ReplicationController, Service
from tests.simulation.cluster.actions import (
    access,
    claims,
    devices,
    nodes,
    pods,
    policies,
    services,
    storage,
    workloads,
)
from tests.simulation.cluster.users import Action


class Activity(Struct, frozen=True):
    """The arguments of ``Users``."""

    kinds: Sequence[type]
    actions: Sequence[tuple[int, Action]]


USUAL: Final = Activity(
    (Deployment, Deployment, Job, DaemonSet, StatefulSet, Service),
    (
        (8, workloads.create_workload),
        (5, workloads.scale_deployment),
        (2, workloads.scale_by_rule),
        (1, workloads.run_on_schedule),
        (1, workloads.limit_disruption),
        (2, pods.evict_pod),
        (1, services.name_servers),
        (4, workloads.update_deployment),
        (2, workloads.roll_back_deployment),
        (2, workloads.update_daemon_set),
        (2, workloads.update_stateful_set),
        (1, services.update_service),
        (2, workloads.scale_job),
        (3, workloads.delete_workload),
        (2, workloads.replace_workload),
        (3, pods.delete_pod),
        (3, pods.patch_pods),
        (3, pods.burst),
        (1, pods.assign_pod),
        (2, workloads.create_config_map),
        (3, nodes.create_namespace),
        (1, nodes.add_node),
        (1, nodes.remove_node),
        (1, nodes.cordon_node),
        (1, nodes.delete_namespace),
    ),
)
WITH_CLAIMS: Final = Activity(
    (*USUAL.kinds, ReplicationController),
    (
        *USUAL.actions,
        (4, claims.create_claiming_pod),
        (2, claims.grow_volume),
        (2, claims.count_objects),
        (1, services.add_service_range),
    ),
)
"""Users also have volumes and devices of single pods, quotas, more addresses for services, and ReplicationControllers."""
ADMINISTRATION: Final = Activity(
    (Deployment, DaemonSet, StatefulSet, ReplicationController),
    (
        (4, workloads.create_workload),
        (1, workloads.delete_workload),
        (1, pods.delete_pod),
        (2, nodes.create_namespace),
        (1, nodes.delete_namespace),
        (2, nodes.reserve_node),
        (1, nodes.forget_ttl),
        (1, nodes.pretend_node),
        (1, claims.count_objects),
        (1, claims.grow_volume),
        (2, storage.create_disk),
        (3, storage.use_disk),
        (1, storage.delete_disk),
        (1, storage.delete_claim),
        (1, storage.try_attributes),
        (1, devices.hold_device),
        (1, devices.break_device),
        (1, devices.form_group),
        (2, access.make_account),
        (1, access.delete_default_account),
        (1, access.spoil_certificates),
        (3, access.share_rights),
        (1, access.ask_for_certificate),
        (1, access.invite_node),
        (1, policies.write_policy),
        (1, policies.migrate),
    ),
)
"""Few workloads, and everything that administrators set up once in a while."""
