"""A change triggers a reconcile if it can matter, and only then."""

import pytest
from claims import RWX, claim, user, volume
from services import pod, terminating
from stepping import CONFLICT, Stepper

from kube.api.helpers.volumes import BIND_COMPLETED, STORAGE_PROVISIONER
from kube.api.types.apps_v1 import DaemonSet
from kube.api.types.core_v1 import PersistentVolumeClaimCondition
from kube.apimachinery.meta.accessor import owner_reference
from kube.controllers.framework.history import build_template_restore_patch, new_revision
from kube.controllers.volume.binding import set_provisioner_annotations
from kube.controllers.volume.local_path_provisioner import PROVISIONER
from kube.controllers.volume.protection import CLAIM_FINALIZER
from tests.controllers.daemonset.test_core import daemon_set, node
from tests.controllers.disruption.test_disruption import budget
from tests.controllers.statefulset.test_plan import stateful_set
from tests.variants import vary

KEY, PVC_KEY = "default/web", "default/data"
POD = pod("web-0", since="2023-01-01T00:00:00Z")
OWNERS = {
    "daemonset": daemon_set(),
    "statefulset": stateful_set(1),
    "disruption": vary(budget(min_available=1), metadata={"namespace": "default"}),
}
ALL, WORKLOADS = tuple(OWNERS), ("daemonset", "statefulset")


def start(name, **more):
    """Returns a controller whose object has one pod, and that pod."""
    owner = OWNERS[name]
    member = vary(POD, metadata={"owner_references": (owner_reference(owner),)})
    stepper = Stepper(name, owner, member, node("node"), **more)
    if name in WORKLOADS:
        stepper.put(new_revision(owner, build_template_restore_patch(owner), 1))
    return stepper, member


@pytest.mark.parametrize("name", ALL)
@pytest.mark.parametrize(("change", "triggered"), [
    ({"status": {"nominated_node_name": "node"}}, ()),
    ({"metadata": {"annotations": {"a": "b"}}}, ()),
    ({"spec": {"node_name": "other"}}, ("daemonset",)),
    ({"status": {"phase": "Failed"}}, WORKLOADS),
    ({"status": pod("", since="2024-01-01T00:00:00Z").status}, WORKLOADS),
    ({"metadata": {"owner_references": ()}}, WORKLOADS),
    ({"status": pod("", ready=False).status}, ALL),
    ({"metadata": {"labels": {"app": "other"}}}, ALL),
    ({"metadata": {"deletion_timestamp": "2026-01-01T00:00:00Z"}}, ALL),
])  # fmt: skip
def test_a_pod_triggers_the_controllers_that_read_what_has_changed(name, change, triggered):
    stepper, member = start(name)
    assert set(stepper.put(vary(member, **change))) == ({KEY} if name in triggered else set())


@pytest.mark.parametrize("name", ALL)
def test_readiness_counts_without_a_transition_time(name):
    stepper, member = start(name)
    stepper.put(vary(member, status=pod("", ready=False).status))
    assert stepper.put(vary(member, status=pod("").status)) == [KEY]


def test_a_budget_ignores_the_readiness_of_a_terminating_pod():
    stepper, member = start("disruption")
    stepper.put(terminating(member))
    assert stepper.put(vary(terminating(member), status=pod("", ready=False).status)) == []


def test_any_change_of_a_pod_makes_a_budget_read_the_scale_that_it_needs():
    stepper, member = start("disruption")
    stepper.put(vary(OWNERS["disruption"], spec={"min_available": "50%"}))
    assert stepper.put(vary(member, status={"nominated_node_name": "node"})) == [KEY]


async def write_status(name, **more):
    stepper, _ = start(name, **more)
    if name == "statefulset":
        await stepper.reconcile(KEY)
        assert stepper.put(vary(stepper.written, status={"replicas": 7})) == [KEY]
    assert "/status" in await stepper.reconcile(KEY)
    return stepper


@pytest.mark.parametrize("name", ALL)
async def test_a_controller_ignores_its_own_status_once(name):
    stepper = await write_status(name)
    assert stepper.put(stepper.written) == []
    assert stepper.put(vary(stepper.written, metadata={"resource_version": "99"})) == [KEY]
    assert not stepper.controller.differences()


@pytest.mark.parametrize("name", ALL)
@pytest.mark.parametrize("change", [
    {"metadata": {"generation": 99}},
    {"metadata": {"annotations": {"a": "b"}}},
    {"status": {"observed_generation": 99}},
])  # fmt: skip
async def test_a_change_that_a_relist_merges_with_the_own_status_is_noticed(name, change):
    stepper = await write_status(name)
    assert stepper.put(vary(stepper.written, **change)) == [KEY]


async def test_a_failed_status_write_is_not_awaited():
    stepper, _ = start("daemonset", responses={"update daemonsets/web/status": CONFLICT})
    assert (await stepper.reconcile(KEY)).endswith("retry")
    stepper.lister(DaemonSet).remove(OWNERS["daemonset"])  # without an event
    assert not stepper.controller.differences()


async def test_a_stateful_set_cleans_up_after_its_current_revision_has_changed():
    stepper, _ = start("statefulset")
    await stepper.reconcile(KEY)
    assert stepper.written.status.current_revision != OWNERS["statefulset"].status.current_revision
    assert stepper.put(stepper.written) == [KEY]


async def test_a_budget_without_pods_repeats_its_event_like_kubernetes():
    stepper = Stepper("disruption", OWNERS["disruption"])
    assert (await stepper.reconcile(KEY)).startswith("NoPods")
    assert stepper.put(stepper.written) == [KEY]


IN_USE = (PersistentVolumeClaimCondition(type="Unused", status="False"),)
UNUSED = (PersistentVolumeClaimCondition(type="Unused", status="True"),)
VOLUME = volume(phase="Bound", of=("data", "uid-data"))
BOUND = vary(
    claim(
        phase="Bound",
        volume_name="disk",
        annotations={BIND_COMPLETED: "yes", STORAGE_PROVISIONER: PROVISIONER},
    ),
    metadata={"finalizers": (CLAIM_FINALIZER,)},
    status={"access_modes": VOLUME.spec.access_modes, "capacity": {"storage": "1Gi"}, "conditions": IN_USE},
)
BINDER, PROTECTION, LOCAL_PATH = "persistentvolume-binder", "pvc-protection", "local-path-provisioner"


@pytest.mark.parametrize("name", [BINDER, PROTECTION, LOCAL_PATH])
@pytest.mark.parametrize(("change", "triggered"), [
    ({"status": {"allocated_resources": {"storage": "1Gi"}}}, ()),
    ({"status": {"conditions": UNUSED}}, (PROTECTION,)),
    ({"status": {"phase": "Lost"}}, (BINDER,)),
    ({"status": {"access_modes": (RWX,)}}, (BINDER,)),
    ({"metadata": {"annotations": {BIND_COMPLETED: "yes"}}}, (BINDER,)),
    ({"metadata": {"finalizers": ()}}, (PROTECTION,)),
    ({"metadata": {"deletion_timestamp": "2026-01-01T00:00:00Z"}}, (PROTECTION,)),
    ({"spec": {"resources": {"requests": {"storage": "2Gi"}}}}, (BINDER, LOCAL_PATH)),
])  # fmt: skip
def test_a_bound_pvc_triggers_the_controllers_that_have_work(name, change, triggered):
    stepper = Stepper(name, VOLUME, BOUND, user("web", "data"))
    assert stepper.put(vary(BOUND, **change)) == ([PVC_KEY] if name in triggered else [])


@pytest.mark.parametrize(("volumes", "held"), [
    ([], BOUND),
    ([volume(of=("data", "earlier"))], BOUND),
    ([VOLUME], vary(BOUND, metadata={"annotations": {}})),
])  # fmt: skip
def test_the_status_bound_is_checked_if_the_binding_is_incomplete(volumes, held):
    stepper = Stepper(BINDER, *volumes, vary(held, status={"phase": "Lost"}))
    assert stepper.put(held) == [PVC_KEY]


@pytest.mark.parametrize(("held", "keys"), [
    (vary(BOUND, status={"phase": "Pending"}), []),
    (BOUND, [PVC_KEY]),
    (terminating(BOUND), [PVC_KEY]),
])  # fmt: skip
def test_a_deleted_pod_triggers_the_protection_of_a_bound_or_deleted_pvc(held, keys):
    only = user("web", "data")
    assert Stepper(PROTECTION, held, only).remove(only) == keys


def test_the_binder_ignores_only_its_own_request_for_a_volume():
    asked = set_provisioner_annotations(claim(), PROVISIONER)
    stepper = Stepper(BINDER, claim())
    assert stepper.put(asked) == []
    assert stepper.put(set_provisioner_annotations(asked, "example.com/other")) == [PVC_KEY]
    assert Stepper(BINDER, claim()).put(vary(asked, spec={"access_modes": (RWX,)})) == [PVC_KEY]
