"""Objects beyond a limit that an older release did not have can be changed, but not grow."""

from typing import Any

import pytest
from msgspec.structs import replace

from kube.api.types.core_v1 import ResourceQuota, ResourceQuotaSpec
from kube.api.types.rbac_v1 import ClusterRoleBinding, RoleBinding, RoleRef, Subject
from kube.api.validation import collect_errors, get_validators_for_type
from kube.api.validation.rbac_v1 import GROUP, MAX_SUBJECTS
from kube.api.validation.resource_quota import MAX_LIMITS
from kube.apimachinery.meta.v1 import ObjectMeta


def meta(namespace: str, **labels: str) -> ObjectMeta:
    return ObjectMeta(name="large", namespace=namespace, resource_version="1", labels=labels)


def binding(cls: Any, size: int, **labels: str) -> Any:
    subject = Subject(kind="User", name="ada", api_group=GROUP)
    return cls(
        metadata=meta("" if cls is ClusterRoleBinding else "default", **labels),
        role_ref=RoleRef(api_group=GROUP, kind="ClusterRole", name="view"),
        subjects=(subject,) * size,
    )


def quota(size: int, **labels: str) -> ResourceQuota:
    hard = {f"count/kind{number}.example.com": "1" for number in range(size)}
    return ResourceQuota(metadata=meta("default", **labels), spec=ResourceQuotaSpec(hard=hard))


CASES = {
    "role binding": (lambda size, **labels: binding(RoleBinding, size, **labels), MAX_SUBJECTS),
    "cluster role binding": (
        lambda size, **labels: binding(ClusterRoleBinding, size, **labels),
        MAX_SUBJECTS,
    ),
    "quota": (quota, MAX_LIMITS),
}


@pytest.mark.parametrize(("make", "limit"), CASES.values(), ids=CASES)
def test_a_stored_object_beyond_the_limit(make: Any, limit: int) -> None:
    stored = make(limit + 1)
    checks = get_validators_for_type(type(stored))
    assert "Too many" in str(collect_errors(checks.create, stored)[0])
    assert not collect_errors(checks.update, replace(stored, metadata=make(0, team="a").metadata), stored)
    assert "Too many" in str(collect_errors(checks.update, make(limit + 2), stored)[0])
