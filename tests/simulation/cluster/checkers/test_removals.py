"""The checker of deletions finds objects that disappear although no user asked for it."""

import pytest
from msgspec.structs import replace

from kube.api.types.core_v1 import ConfigMap, Namespace
from kube.apimachinery.meta.v1 import ObjectMeta, OwnerReference
from tests.simulation.cluster.checkers.removals import RemovalChecker
from tests.simulation.store.checkers.violation import ViolationError

NAMESPACE = Namespace(metadata=ObjectMeta(name="blue", uid="blue"))
OWNER = ConfigMap(metadata=ObjectMeta(namespace="blue", name="owner", uid="owner"))
REFERENCE = OwnerReference(api_version="v1", kind="ConfigMap", name="owner", uid="owner")
OWNED = ConfigMap(metadata=ObjectMeta(namespace="blue", name="a", uid="a", owner_references=(REFERENCE,)))
FREE = ConfigMap(metadata=ObjectMeta(namespace="blue", name="b", uid="b"))


def leaving(obj):
    return replace(obj, metadata=replace(obj.metadata, deletion_timestamp="2024-01-01T00:00:00Z"))


@pytest.mark.parametrize(
    ("writes", "fine"),
    [
        pytest.param([(FREE, None)], False, id="nobody's"),
        pytest.param([(FREE, leaving(FREE))], False, id="nobody's, in two steps"),
        pytest.param([(OWNED, None)], False, id="its owner is there"),
        pytest.param([(OWNER, leaving(OWNER)), (OWNED, None)], True, id="its owner goes"),
        pytest.param([(OWNER, None), (OWNED, None)], True, id="its owner is gone"),
        pytest.param([(NAMESPACE, leaving(NAMESPACE)), (FREE, None)], True, id="its namespace goes"),
    ],
)
def test_objects_disappear_only_with_a_reason(writes, fine) -> None:
    checker = RemovalChecker(lambda _kind, _namespace, name: name == "owner")
    for obj in (NAMESPACE, OWNER, OWNED, FREE):
        checker.written(1, None, obj)
    for old, new in writes[:-1]:
        checker.written(2, old, new)
    if fine:
        checker.written(3, *writes[-1])
    else:
        with pytest.raises(ViolationError, match="without a request"):
            checker.written(3, *writes[-1])
