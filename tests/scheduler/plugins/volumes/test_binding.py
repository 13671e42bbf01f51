"""VolumeBinding chooses nodes by the volumes of a pod. Whole clusters with claims are in tests/controllers/volume."""

import pytest
from msgspec.structs import replace
from volume_objects import BOUND, claim, disk, placed, scheduler, user

from kube.api.helpers.volumes import with_claim_ref
from kube.scheduler.framework.status import Code, Status

CASES = {
    "where its volume is": ([claim("c", volume_name="d", **BOUND), disk("d", "south")], "b"),
    "where a free volume is": ([claim("c"), disk("d", "south")], "b"),
    "where a volume can be made": ([claim("c", "new")], "a"),
    "where it was promised": (
        [claim("c", "new", annotations={"volume.kubernetes.io/selected-node": "a"})],
        "a",
    ),
    "nowhere without a volume": (
        [claim("c")],
        "2 node(s) didn't find available persistent volumes to bind.",
    ),
    "nowhere if the volume is gone": (
        [claim("c", volume_name="d", **BOUND)],
        'persistentvolume "d" not found.',
    ),
    "nowhere if the volume is elsewhere": (
        [claim("c", volume_name="d", **BOUND), disk("d", "west")],
        "2 node(s) didn't match PersistentVolume's node affinity.",
    ),
    "nowhere before the binder has chosen": (
        [claim("c", "now")],
        "pod has unbound immediate PersistentVolumeClaims.",
    ),
    "nowhere without the claim": ([], 'persistentvolumeclaim "c" not found.'),
}


@pytest.mark.parametrize(("objects", "expected"), CASES.values(), ids=CASES)
def test_a_pod_is_placed_where_its_volumes_can_be_bound(objects, expected):
    assert placed(scheduler(*objects), "c") == expected


def test_a_volume_is_bound_once():
    core = scheduler(claim("c"), claim("d"), claim("e"), disk("south", "south"), disk("north", "north"))
    assert {placed(core, "c"), placed(core, "d")} == {"a", "b"}
    assert placed(core, "e").startswith("2 node(s) didn't find")


def test_the_claims_of_a_pod_get_different_volumes():
    core = scheduler(
        claim("c"), claim("d"), disk("one", "south"), disk("two", "south", "2Gi"), disk("n", "north")
    )
    assert placed(core, "c", "d") == "b"


def test_the_pods_of_one_claim_go_to_the_volume_that_the_first_one_got():
    core = scheduler(claim("c"), disk("south", "south"), disk("north", "north"))
    assert len({placed(core, "c") for _ in range(6)}) == 1


@pytest.mark.parametrize("phase", ["Pending", "Available", "Bound"])
def test_a_volume_that_names_the_claim_comes_before_free_ones(phase):
    """The binder writes the volume first, so a volume can be Bound while its claim is still Pending."""
    meant = with_claim_ref(disk("meant", "south", "2Gi"), claim("c"))
    meant = replace(meant, status=replace(meant.status, phase=phase))
    core = scheduler(claim("c"), meant, disk("free", "north"))
    assert {placed(core, "c") for _ in range(6)} == {"b"}


@pytest.mark.parametrize("of", ["local", "any"])
def test_a_pod_that_fails_leaves_the_choice_of_an_earlier_pod_of_its_claim(of):
    core = scheduler(claim("c", of), disk("south", "south"), disk("north", "north"))
    first = placed(core, "c")
    core.pod_changed(None, second := user("c"), 0.0)
    core.on_bind_failed(core.schedule_one(0.0), Status(Code.ERROR, ("conflict",)), 0.0, None)
    core.pod_changed(second, None, 0.0)
    assert placed(core, "c") == first
