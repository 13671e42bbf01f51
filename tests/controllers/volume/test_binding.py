"""Which volume a claim gets, and what becomes of a volume."""

import pytest
from claims import RWO, RWX, claim, storage_class, user, volume
from msgspec.structs import replace

from kube.api.helpers.default_class import DEFAULT_STORAGE_CLASS
from kube.api.helpers.volumes import (
    BIND_COMPLETED,
    BOUND_BY_CONTROLLER,
    PROVISIONED_BY,
    SELECTED_NODE,
    STORAGE_PROVISIONER,
    with_claim_ref,
)
from kube.api.types.core_v1 import (
    ContainerState,
    ContainerStateRunning,
    ContainerStateTerminated,
    ContainerStatus,
    HostPathVolumeSource,
    NFSVolumeSource,
)
from kube.controllers.volume.binding import (
    DELETABLE_HOST_PATH_ROOT,
    PRE_RESIZE_CAPACITY,
    bind_claim_to_volume,
    clear_claim_ref,
    get_deletion_error,
    next_pvc_binding_step,
    next_volume_phase,
    set_claim_phase,
)
from kube.controllers.volume.migration import (
    MIGRATED_TO,
    with_pvc_migration_annotation,
    with_volume_migration_metadata,
)
from kube.controllers.volume.pods import is_pod_terminated

DONE = {BIND_COMPLETED: "yes"}
STANDARD = storage_class()
OWN = ("data", "uid-data")
OTHER = ("other", "uid-other")


def step(wanted, volumes=(), classes=(STANDARD,), waiting=()):
    named = next((each for each in volumes if each.metadata.name == wanted.spec.volume_name), None)
    return next_pvc_binding_step(wanted, named, volumes, classes, waiting)


VOLUMES = {
    "the smallest that is large enough": (claim(), ["4Gi", "2Gi", "512Mi"], "2Gi"),
    "none is large enough": (claim(), ["512Mi"], None),
}


@pytest.mark.parametrize(("wanted", "sizes", "expected"), VOLUMES.values(), ids=VOLUMES)
def test_a_pvc_gets_the_smallest_fitting_volume(wanted, sizes, expected):
    found = step(wanted, [volume(size, size) for size in sizes], ()).volume
    assert (found and found.metadata.name) == expected


FITTING = {
    "few access modes": ([volume("many", modes=(RWO, RWX)), volume("one", "2Gi")], "one"),
    "its own": ([volume("free"), volume("own", "2Gi", of=("data", ""))], "own"),
    "not that of another claim": ([volume("taken", of=OTHER)], None),
    "not one that is in use": ([volume("used", phase="Released")], None),
    "not one of another class": ([volume("fast", storage_class_name="fast")], None),
    "not one of another mode": ([volume("block", volume_mode="Block")], None),
}


@pytest.mark.parametrize(("volumes", "expected"), FITTING.values(), ids=FITTING)
def test_a_volume_must_fit(volumes, expected):
    found = step(claim(), volumes, ()).volume
    assert (found and found.metadata.name) == expected


EVENTS = {
    "without a class": (claim(), "Pending", "FailedBinding", "and no storage class is set"),
    "before the first pod": (
        claim(storage_class_name="standard"),
        "Pending",
        "WaitForFirstConsumer",
        "waiting for first consumer to be created before binding",
    ),
    "of an unknown class": (
        claim(storage_class_name="gone"),
        "",
        "ProvisioningFailed",
        'storageclass.storage.k8s.io "gone" not found',
    ),
    "whose volume is gone": (
        claim(volume_name="gone", annotations=DONE, phase="Bound"),
        "Lost",
        "ClaimLost",
        "Bound claim has lost its PersistentVolume. Data on the volume is lost!",
    ),
    "whose volume has another claim": (
        claim(volume_name="taken", annotations=DONE, phase="Bound"),
        "Lost",
        "ClaimMisbound",
        "Two claims are bound to the same volume, this one is bound incorrectly",
    ),
    "that names the volume of another": (
        claim(volume_name="taken"),
        "Pending",
        "FailedBinding",
        'volume "taken" already bound to a different claim.',
    ),
    "that names a small volume": (
        claim(size="2Gi", volume_name="small"),
        "Pending",
        "VolumeMismatch",
        'Cannot bind to requested volume "small": requested PV is too small',
    ),
}


@pytest.mark.parametrize(("wanted", "phase", "reason", "message"), EVENTS.values(), ids=EVENTS)
def test_a_claim_without_a_volume_says_why(wanted, phase, reason, message):
    found = step(wanted, [volume("taken", of=OTHER), volume("small", "512Mi")])
    assert found.volume is None
    assert (found.phase, found.event[1]) == (phase, reason)
    assert message in found.event[2]


def test_a_claim_says_which_pods_it_waits_for():
    wanted = claim(storage_class_name="standard")
    assert step(wanted, waiting=["a"]).event[1:] == (
        "WaitForPodScheduled",
        "waiting for pod a to be scheduled",
    )
    assert step(wanted, waiting=["a", "b"]).event[2] == "waiting for pods a,b to be scheduled"


def test_the_provisioner_is_asked_when_the_scheduler_has_chosen_a_node():
    chosen = claim(storage_class_name="standard", annotations={SELECTED_NODE: "n"})
    assert step(chosen).provisioner == "rancher.io/local-path"
    at_once = claim(storage_class_name="standard")
    assert step(at_once, classes=[storage_class(waits=False)]).provisioner == "rancher.io/local-path"
    old = storage_class(provisioner="kubernetes.io/aws-ebs", waits=False)
    assert step(at_once, classes=[old]).provisioner == "ebs.csi.aws.com"


def test_a_claim_without_a_class_gets_the_default_later():
    default = storage_class("fast", annotations={DEFAULT_STORAGE_CLASS[0]: "true"})
    assert step(claim(), classes=[STANDARD, default]).storage_class == "fast"
    assert step(claim(storage_class_name=""), classes=[default]).storage_class == ""


PHASES = {
    "no claim": (volume(), None, "Available"),
    "a claim that has not come yet": (volume(of=("data", "")), None, "Available"),
    "a claim that is gone": (volume(of=OWN), None, "Released"),
    "a claim that is not bound yet": (volume(of=OWN), claim(), "Pending"),
    "a claim that is bound": (volume(of=OWN), claim(volume_name="disk"), "Bound"),
    "a claim that is bound elsewhere": (volume(of=OWN), claim(volume_name="other"), "Available"),
    "a surplus volume of a provisioner": (
        volume(of=OWN, annotations={PROVISIONED_BY: "p"}, persistent_volume_reclaim_policy="Delete"),
        claim(volume_name="other"),
        "Released",
    ),
}


@pytest.mark.parametrize(("held", "of", "expected"), PHASES.values(), ids=PHASES)
def test_the_phase_of_a_volume_follows_its_claim(held, of, expected):
    assert next_volume_phase(held, of) == expected


def test_unbinding_undoes_binding():
    for free in (volume(), volume(of=("data", ""))):
        bound = with_claim_ref(free, claim())
        assert bound.spec.claim_ref.uid == "uid-data"
        assert with_claim_ref(bound, claim()) is bound
        back = clear_claim_ref(bound)
        assert back.metadata == free.metadata
        assert (back.spec.claim_ref is None) == (free.spec.claim_ref is None)


def test_a_bound_claim_remembers_who_chose_its_volume():
    assert bind_claim_to_volume(claim(), volume()).metadata.annotations == {
        **DONE,
        BOUND_BY_CONTROLLER: "yes",
    }
    assert bind_claim_to_volume(claim(volume_name="disk"), volume()).metadata.annotations == DONE


def test_only_some_volumes_can_be_deleted():
    assert get_deletion_error(volume()) == ""
    assert get_deletion_error(volume(annotations={PROVISIONED_BY: "example.com/nfs"})) is None
    assert ": no volume plugin matched" in get_deletion_error(volume(host_path=None))
    shared = NFSVolumeSource(server="s", path="/p")
    assert ": no deletable volume plugin matched" in get_deletion_error(volume(host_path=None, nfs=shared))
    whole = volume(host_path=HostPathVolumeSource(path=f"{DELETABLE_HOST_PATH_ROOT}/"))
    assert "host_path deleter only supports" in get_deletion_error(whole)


def test_a_claim_has_the_size_of_the_file_system_on_its_volume():
    grown = volume(size="2Gi", annotations={PRE_RESIZE_CAPACITY: "1024Mi"})
    assert set_claim_phase(claim(), "Bound", grown).status.capacity == {"storage": "1Gi"}
    broken = volume(size="2Gi", annotations={PRE_RESIZE_CAPACITY: "much"})
    assert set_claim_phase(claim(), "Bound", broken).status.capacity == {"storage": "2Gi"}


def test_the_driver_that_does_the_work_of_an_old_provisioner_is_named():
    asking = claim(annotations={STORAGE_PROVISIONER: "kubernetes.io/aws-ebs"})
    marked = with_pvc_migration_annotation(asking)
    assert marked.metadata.annotations[MIGRATED_TO] == "ebs.csi.aws.com"
    assert with_pvc_migration_annotation(marked) is marked
    assert with_pvc_migration_annotation(claim()) == claim()
    moved = claim(annotations={STORAGE_PROVISIONER: "example.com/own", MIGRATED_TO: "ebs.csi.aws.com"})
    assert MIGRATED_TO not in with_pvc_migration_annotation(moved).metadata.annotations


OWN_FINALIZER, DRIVERS_FINALIZER = (
    "kubernetes.io/pv-controller",
    "external-provisioner.volume.kubernetes.io/finalizer",
)
FINALIZERS = {
    "a driver has taken over": (
        "kubernetes.io/aws-ebs",
        "Delete",
        (OWN_FINALIZER, DRIVERS_FINALIZER),
        (DRIVERS_FINALIZER,),
    ),
    "no driver has": ("kubernetes.io/rbd", "Delete", (DRIVERS_FINALIZER,), (OWN_FINALIZER,)),
    "the content stays": ("kubernetes.io/rbd", "Retain", (OWN_FINALIZER,), ()),
    "not an old provisioner": ("example.com/own", "Delete", (DRIVERS_FINALIZER,), (DRIVERS_FINALIZER,)),
}


@pytest.mark.parametrize(("provisioner", "policy", "held", "expected"), FINALIZERS.values(), ids=FINALIZERS)
def test_a_volume_stays_until_its_provisioner_has_deleted_the_content(provisioner, policy, held, expected):
    made = volume(annotations={PROVISIONED_BY: provisioner}, persistent_volume_reclaim_policy=policy)
    made = replace(made, metadata=replace(made.metadata, finalizers=held))
    assert with_volume_migration_metadata(made).metadata.finalizers == expected


def test_a_pod_counts_as_terminated_when_it_is_deleted_and_nothing_runs():
    def pod(*states, **metadata):
        statuses = tuple(ContainerStatus(name="c", state=state) for state in states)
        made = user("web", "data")
        status = replace(made.status, phase="Running", container_statuses=statuses)
        return replace(made, metadata=replace(made.metadata, **metadata), status=status)

    ended = ContainerState(terminated=ContainerStateTerminated(exit_code=0))
    runs, leaving = (
        ContainerState(running=ContainerStateRunning()),
        {"deletion_timestamp": "2026-01-01T00:00:00Z"},
    )
    assert not is_pod_terminated(pod(ended))
    assert not is_pod_terminated(pod(ended, runs, **leaving))
    assert is_pod_terminated(pod(ended, **leaving))
    assert is_pod_terminated(pod(**leaving))
