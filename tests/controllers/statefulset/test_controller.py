"""One reconcile of a StatefulSet risks no data, and stops at the first error."""

import pytest
from claims import claim
from services import pod, terminating
from stepping import FAILURE, NOT_FOUND, Stepper, in_shop

from kube.api.types.apps_v1 import StatefulSetCondition, StatefulSetPersistentVolumeClaimRetentionPolicy
from kube.api.types.core_v1 import ContainerStatus, PodCondition
from kube.apimachinery.errors import already_exists
from kube.apimachinery.meta.accessor import owner_reference
from kube.controllers.framework.history import HASH_LABEL, build_template_restore_patch, new_revision
from kube.controllers.statefulset.identity import build_pod
from tests.controllers.statefulset.test_plan import PARALLEL, stateful_set
from tests.variants import vary

KEY, STATUS = "default/web", "update statefulsets/web/status"
SET = vary(stateful_set(1, **PARALLEL), status={"observed_generation": 2})
REVISION = new_revision(SET, build_template_restore_patch(SET), 9)
CREATE, CREATE_PVC, UPDATE_PVC = (
    "create pods",
    "create persistentvolumeclaims",
    "update persistentvolumeclaims/data-web-0",
)


def deleting(**when):
    policy = StatefulSetPersistentVolumeClaimRetentionPolicy(**when)
    return vary(SET, spec={"persistent_volume_claim_retention_policy": policy})


def member(ordinal=0, revision=REVISION.metadata.name, **more):
    status = pod("", since="2023-01-01T00:00:00Z", **more).status
    return vary(build_pod(SET, SET.spec.template, revision, ordinal), metadata={"uid": "pod"}, status=status)


def pvc(*owners):
    return vary(claim("data-web-0"), metadata={"owner_references": tuple(map(owner_reference, owners))})


def earlier(obj):
    return vary(obj, metadata={"uid": "earlier"})


def start(*cached, responses=None):
    return Stepper("statefulset", SET, REVISION, *cached, responses=responses)


async def sync(stepper):
    return await stepper.reconcile(KEY, without=(STATUS, "Successful"))


ON_SCALE, ON_DELETE = deleting(when_scaled="Delete"), deleting(when_deleted="Delete")
UNLABELLED = vary(member(), metadata={"labels": {"app": "web", HASH_LABEL: REVISION.metadata.name}})


@pytest.mark.parametrize(("cached", "actions"), [
    ([terminating(SET)], ""),
    ([stateful_set(strategy="Recreate")], "UnknownStrategy"),
    ([ON_SCALE], f"{CREATE_PVC}, {CREATE}"),
    ([ON_SCALE, pvc(earlier(member()))], ""),
    ([pvc(earlier(member()))], CREATE),
    ([pvc(earlier(SET))], CREATE),
    ([terminating(pvc())], "FailedCreate, retry"),
    ([member(phase="Pending")], CREATE_PVC),
    ([terminating(member(phase="Pending"))], ""),
    ([terminating(member(phase="Failed"))], ""),
    ([UNLABELLED], "update pods/web-0"),
    ([ON_DELETE, member(), pvc()], UPDATE_PVC),
    ([member(), pvc(SET)], ""),
    ([vary(SET, metadata={"generation": 3}), member(), pvc(SET)], UPDATE_PVC),
    ([vary(ON_DELETE, spec={"replicas": 0}), member(), pvc(SET)], "delete pods/web-0"),
])  # fmt: skip
async def test_pods_and_pvcs_follow_the_retention_policy(cached, actions):
    assert await sync(start(*cached)) == actions


@pytest.mark.parametrize(
    ("cached", "responses", "actions"),
    [
        ([], {CREATE_PVC: already_exists("pvcs", "")}, f"{CREATE_PVC}, {CREATE}"),
        ([pvc(), member(1)], {CREATE: already_exists("pods", "")}, f"{CREATE}, retry"),
        (
            [member(0, "old"), member(1)],
            {"delete pods/web-1": FAILURE},
            "delete pods/web-1, FailedDelete, retry",
        ),
        (
            [member(0, "old"), member(1)],
            {"delete pods/web-1": NOT_FOUND},
            "delete pods/web-1, delete pods/web-0",
        ),
    ],
)
async def test_no_further_pod_is_deleted_after_an_error(cached, responses, actions):
    assert await sync(start(*cached, responses=responses)) == actions


async def test_a_revision_that_a_pod_runs_outlasts_the_history_limit():
    old = [vary(new_revision(SET, b"{}", 1), metadata={"name": name}) for name in ("used", "unused")]
    stepper = start(stateful_set(1, strategy="OnDelete", revision_history_limit=0), member(0, "used"), *old)
    assert await sync(stepper) == "delete controllerrevisions/unused"


RAN = {"container_statuses": (ContainerStatus(restart_count=1),)}
EVICTED = vary(
    terminating(member()), status={"conditions": (PodCondition(type="DisruptionTarget", status="True"),)}
)


@pytest.mark.parametrize(("status", "again"), [({}, "requeue 1"), (RAN, "delete pods/web-0")])
async def test_only_pods_that_fail_before_they_run_are_replaced_with_backoff(status, again):
    stepper = start(vary(member(phase="Failed"), status=status))
    assert [await sync(stepper) for _ in range(2)] == ["delete pods/web-0", again]


@pytest.mark.parametrize(
    ("gone", "again"),
    [(EVICTED, "requeue 1"), (vary(EVICTED, status=RAN), CREATE), (terminating(member()), CREATE)],
)
async def test_only_pods_that_are_evicted_before_they_run_are_recreated_with_backoff(gone, again):
    stepper = start(pvc())
    for actions in (CREATE, again):
        stepper.put(gone)
        stepper.remove(gone)
        assert await sync(stepper) == actions
    assert await sync(stepper) == again


@pytest.mark.parametrize(
    ("obj", "keys"), [(pvc(), [KEY]), (claim("other-web-0"), []), (pod("web-0", labels={"a": "b"}), [KEY])]
)
def test_an_object_that_holds_a_name_of_the_set_enqueues_it_only_when_it_is_gone(obj, keys):
    stepper = start(obj)
    assert stepper.put(terminating(obj)) == []
    assert stepper.remove(obj) == keys


@pytest.mark.parametrize("ill", [member(ready=False), member(phase="Pending")])
async def test_a_pod_that_does_not_run_and_serve_is_reported_once_as_not_ready(ill):
    stepper = start(ill, pvc())
    assert await stepper.reconcile(KEY) == STATUS
    assert stepper.written.status.ready_replicas == 0
    stepper.put(stepper.written)
    assert await stepper.reconcile(KEY) == ""


async def test_a_large_set_pauses_between_reconciles():
    stepper = start(stateful_set(50), *map(member, range(50)))
    await stepper.reconcile(KEY)
    assert await stepper.reconcile(KEY) == "requeue 0.005"


def test_a_deleted_pod_enqueues_its_owner_whatever_its_name():
    stray = vary(member(), metadata={"name": "other-0"})
    assert start(stray).remove(stray) == [KEY]


async def test_a_set_uses_the_pods_and_pvcs_of_its_namespace():
    def start_in_shop(*cached):
        """``default`` has namesakes that must not be touched."""
        return Stepper("statefulset", terminating(pvc()), *in_shop(SET, REVISION, *cached))

    for cached, actions in (
        ([pvc()], CREATE),
        ([ON_DELETE, member(), pvc()], UPDATE_PVC),
        ([member(), member(1)], "delete pods/web-1"),
    ):
        stepper = start_in_shop(*cached)
        assert await stepper.reconcile("shop/web", without=(STATUS, "Successful")) == actions
        assert stepper.namespaces == {"shop"}
    in_the_way = in_shop(pvc(), pod("web-0", labels={"app": "other"}))
    stepper = start_in_shop(*in_the_way)
    assert [stepper.remove(each) for each in in_the_way] == [["shop/web"]] * 2


async def test_the_status_counts_a_pod_that_has_just_been_created():
    stepper = Stepper("statefulset", *in_shop(SET, REVISION, pvc()))
    call = stepper.call

    async def call_and_cache(request):
        response = await call(request)
        if request.verb == "create":
            stepper.put(response)
        return response

    stepper.call = call_and_cache
    await stepper.reconcile("shop/web")
    assert stepper.written.status.replicas == 1


async def test_the_oldest_revisions_are_deleted_first():
    old = [
        vary(new_revision(SET, b"{}", number), metadata={"name": name})
        for name, number in (("a", 2), ("b", 1))
    ]
    stepper = start(vary(SET, spec={"revision_history_limit": 1}), member(), *old)
    assert await sync(stepper) == "delete controllerrevisions/b"


async def test_a_condition_of_another_writer_causes_no_write():
    stepper = start(member(), pvc())
    await stepper.reconcile(KEY)
    settled = vary(stepper.written, status={"conditions": (StatefulSetCondition(type="Other"),)})
    assert await start(settled, member(), pvc()).reconcile(KEY) == ""
