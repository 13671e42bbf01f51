"""An object that is in use may not disappear, and a disk may not be on two nodes."""

import msgspec
import pytest
from msgspec.structs import replace

from kube.api.types.core_v1 import PersistentVolumeClaim, Pod
from kube.api.types.storage_v1 import VolumeAttachment
from tests.simulation.cluster.checkers.protection import ProtectionChecker
from tests.simulation.store.checkers.violation import ViolationError

CLAIM = msgspec.convert({"metadata": {"namespace": "n", "name": "c", "uid": "c"}}, PersistentVolumeClaim)
LEAVING = replace(CLAIM, metadata=replace(CLAIM.metadata, deletion_timestamp="2026-01-01T00:00:00Z"))
VOLUMES = [{"name": "v", "persistentVolumeClaim": {"claimName": "c"}}]
POD = msgspec.convert(
    {"metadata": {"namespace": "n", "name": "p", "uid": "p"}, "spec": {"nodeName": "a", "volumes": VOLUMES}},
    Pod,
)


@pytest.mark.parametrize(("bound", "is_wrong"), [(1, True), (3, False)])
def test_a_claim_stays_for_the_pods_that_came_before_its_deletion(bound, is_wrong):
    checker = ProtectionChecker()
    writes = {bound: (None, POD), 2: (CLAIM, LEAVING)}
    for revision in sorted(writes):
        checker.written(revision, *writes[revision])
    if is_wrong:
        with pytest.raises(ViolationError, match="n/c was in use"):
            checker.written(4, LEAVING, None)
    else:
        checker.written(4, LEAVING, None)


def test_a_disk_is_attached_to_one_node():
    checker = ProtectionChecker()
    first, second = (
        msgspec.convert(
            {"metadata": {"name": node}, "spec": {"nodeName": node, "source": {"persistentVolumeName": "d"}}},
            VolumeAttachment,
        )
        for node in "ab"
    )
    checker.written(1, None, first)
    with pytest.raises(ViolationError, match="d is attached to a, and at revision 2 to b"):
        checker.written(2, None, second)
