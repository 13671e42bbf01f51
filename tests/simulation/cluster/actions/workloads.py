"""What users do with workloads."""

from collections.abc import Callable, Mapping
from typing import Any, Final

from msgspec.structs import replace

from kube.api.types.apps_v1 import DaemonSet, Deployment, ReplicaSet, StatefulSet
from kube.api.types.autoscaling_v2 import HorizontalPodAutoscaler
from kube.api.types.batch_v1 import CronJob, Job
from kube.api.types.core_v1 import ReplicationController, Service
from kube.api.types.policy_v1 import PodDisruptionBudget
from kube.apimachinery.meta.v1 import OwnerReference
from kube.base.chance import SeededRandom
from kube.client.typed import PropagationPolicy
from kube.controllers.deployment.revisions import strip_hash_label
from tests.simulation.cluster import manifests
from tests.simulation.cluster.users import NAMESPACES, Users

NAMES: Final[Mapping[type, tuple[str, ...]]] = {
    Deployment: ("web", "api"),
    Job: ("batch", "report"),
    DaemonSet: ("agent",),
    StatefulSet: ("base",),
    ReplicationController: ("old",),
    Service: ("web", "api", "agent"),
}
MAKE: Final[Mapping[type, Callable[[SeededRandom, str, str], Any]]] = {
    Deployment: manifests.deployment,
    Job: manifests.job,
    DaemonSet: manifests.daemon_set,
    StatefulSet: manifests.stateful_set,
    ReplicationController: manifests.replication_controller,
    CronJob: manifests.cron_job,
    HorizontalPodAutoscaler: manifests.autoscaler,
    PodDisruptionBudget: manifests.budget,
    Service: lambda _, namespace, name: manifests.service(namespace, name),
}


def place(users: Users, kind: type) -> tuple[str, str]:
    """The namespace and the name of an object that may exist."""
    return users.chance.choice(NAMESPACES), users.chance.choice(NAMES[kind])


async def create_workload(users: Users) -> str | None:
    kind = users.chance.choice(users.kinds)
    namespace, name = place(users, kind)
    created = await users.client.create(MAKE[kind](users.chance, namespace, name))
    if kind is Deployment and users.chance.random() < 0.5:
        await _create_owned(users, created)
    return f"{kind.__name__} created"


async def _create_owned(users: Users, owner: Any) -> None:
    """Create a ConfigMap with an owner. No cache may know either of them yet."""
    meta = owner.metadata
    reference = OwnerReference(api_version=owner.api_version, kind=owner.kind, name=meta.name, uid=meta.uid)
    name = f"owned-{users.chance.suffix()}"
    await users.client.create(manifests.config_map(meta.namespace, name, reference))


async def scale_deployment(users: Users) -> str | None:
    namespace, name = place(users, Deployment)
    replicas = users.chance.choice((0, 1, 2, 3, 4, 6))
    await users.client.patch(Deployment, name, {"spec": {"replicas": replicas}}, namespace=namespace)
    return "Deployment scaled"


async def _create_or_delete(users: Users, kind: type, namespace: str, name: str, deleted: float) -> str:
    """``deleted``: the share of the calls that delete the object."""
    if users.chance.random() < deleted:
        await users.delete(kind, namespace, name)
        return f"{kind.__name__} deleted"
    await users.client.create(MAKE[kind](users.chance, namespace, name))
    return f"{kind.__name__} created"


async def scale_by_rule(users: Users) -> str | None:
    return await _create_or_delete(users, HorizontalPodAutoscaler, *place(users, Deployment), deleted=0.4)


async def run_on_schedule(users: Users) -> str | None:
    return await _create_or_delete(users, CronJob, users.chance.choice(NAMESPACES), "tick", deleted=0.3)


async def limit_disruption(users: Users) -> str | None:
    return await _create_or_delete(users, PodDisruptionBudget, *place(users, Deployment), deleted=0.3)


async def update_deployment(users: Users) -> str | None:
    namespace, name = place(users, Deployment)
    template = manifests.template(users.chance, name, image=f"app:{users.chance.choice((1, 2, 3, 4))}")
    known = await users.client.get(Deployment, name, namespace=namespace)
    await users.client.update(replace(known, spec=replace(known.spec, template=template)))
    return "Deployment updated"


async def roll_back_deployment(users: Users) -> str | None:
    """As ``kubectl rollout undo`` does, take the template of an older ReplicaSet."""
    namespace, name = place(users, Deployment)
    known = await users.client.get(Deployment, name, namespace=namespace)
    owned = await users.client.list(ReplicaSet, namespace=namespace, label_selector=f"app={name}")
    if not owned.items:
        return None
    template = strip_hash_label(users.chance.choice(owned.items).spec.template)
    await users.client.update(replace(known, spec=replace(known.spec, template=template)))
    return "Deployment rolled back"


async def update_daemon_set(users: Users) -> str | None:
    namespace, name = place(users, DaemonSet)
    known = await users.client.get(DaemonSet, name, namespace=namespace)
    template = manifests.template(users.chance, name, image=f"app:{users.chance.choice((1, 2, 3, 4))}")
    await users.client.update(replace(known, spec=replace(known.spec, template=template)))
    return "DaemonSet updated"


async def update_stateful_set(users: Users) -> str | None:
    """Change the image and the number of pods."""
    namespace, name = place(users, StatefulSet)
    known = await users.client.get(StatefulSet, name, namespace=namespace)
    template = manifests.template(users.chance, name, image=f"app:{users.chance.choice((1, 2, 3))}")
    spec = replace(known.spec, template=template, replicas=users.chance.choice((0, 1, 2, 4)))
    await users.client.update(replace(known, spec=spec))
    return "StatefulSet updated"


async def scale_job(users: Users) -> str | None:
    namespace, name = place(users, Job)
    patch = {"spec": {"parallelism": users.chance.choice((0, 1, 2, 4))}}
    await users.client.patch(Job, name, patch, namespace=namespace)
    return "Job scaled"


async def delete_workload(users: Users) -> str | None:
    kind = users.chance.choice(users.kinds)
    namespace, name = place(users, kind)
    policy: PropagationPolicy = users.chance.choice(("Background", "Background", "Foreground"))
    await users.delete(kind, namespace, name, policy)
    return f"{kind.__name__} deleted"


async def replace_workload(users: Users) -> str | None:
    """As ``kubectl replace --force`` does, create a new object as soon as the old one is deleted."""
    kind = users.chance.choice(users.kinds)
    namespace, name = place(users, kind)
    await users.delete(kind, namespace, name, "Background")
    await users.client.create(MAKE[kind](users.chance, namespace, name))
    return f"{kind.__name__} replaced"


async def create_config_map(users: Users) -> str | None:
    """Half of the ConfigMaps belong to a Deployment."""
    namespace, name = place(users, Deployment)
    if users.chance.random() < 0.5:
        await _create_owned(users, await users.client.get(Deployment, name, namespace=namespace))
    else:
        await users.client.create(manifests.config_map(namespace, f"free-{users.chance.suffix()}"))
    return "ConfigMap created"
