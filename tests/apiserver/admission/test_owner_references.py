"""OwnerReferencesPermissionEnforcement asks for the rights that an owner reference would get around."""

from typing import Any

import pytest
from msgspec.structs import replace

from kube.api.types.apps_v1 import Deployment
from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.core_v1 import Pod
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import ObjectMeta, OwnerReference
from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.admission.plugins.owner_references import OwnerReferencesPermissionEnforcement
from kube.apiserver.authorization.interface import ALLOWED, NO_OPINION, Attributes, AuthorizationVerdict
from kube.base.chance import SeededRandom
from tests.permissions import Permissions

OWNER = OwnerReference(api_version="apps/v1", kind="ReplicaSet", name="web", uid="1")
BLOCKED = replace(OWNER, block_owner_deletion=True)
DELETE = "delete /pods/ shop/web-1"
FINALIZE = "update apps/replicasets/finalizers shop/web"


class Rights:
    def __init__(self, *allowed: str) -> None:
        self.allowed = allowed

    def authorize(self, asked: Attributes) -> AuthorizationVerdict:
        resource = f"{asked.api_group}/{asked.resource}/{asked.subresource}"
        is_allowed = f"{asked.verb} {resource} {asked.namespace}/{asked.name}" in self.allowed
        return ALLOWED if is_allowed else NO_OPINION


async def write(
    table: Any,
    old: list[OwnerReference] | None,
    new: list[OwnerReference],
    *rights: str,
    subresource: str = "",
) -> None:
    ctx = AdmissionContext(
        user=UserInfo(username="operator"),
        resource=table.get("", "v1", "pods"),
        subresource=subresource,
        namespace="shop",
        name="web-1",
        operation="CREATE" if old is None else "UPDATE",
        object=Pod(metadata=ObjectMeta(owner_references=tuple(new))),
        old_object=None if old is None else Pod(metadata=ObjectMeta(owner_references=tuple(old))),
        now=0.0,
        chance=SeededRandom(1),
    )
    await OwnerReferencesPermissionEnforcement(table, Rights(*rights)).validate(ctx)


@pytest.mark.parametrize(
    ("old", "new", "rights"),
    [
        (None, [OWNER], ()),
        ([BLOCKED], [BLOCKED], ()),
        ([], [OWNER], (DELETE,)),
        ([BLOCKED], [], (DELETE,)),
        ([BLOCKED], [BLOCKED, replace(OWNER, uid="2")], (DELETE,)),
        ([OWNER], [BLOCKED], (DELETE, FINALIZE)),
        (None, [BLOCKED], (FINALIZE,)),
        (None, [replace(BLOCKED, api_version="v1", kind="Node")], ("update /nodes/finalizers /web",)),
        (None, [replace(BLOCKED, kind="Unknown")], ("update */*/finalizers /*",)),
    ],
)
async def test_a_write_needs_exactly_these_rights(
    table: Any, old: Any, new: Any, rights: tuple[str, ...]
) -> None:
    await write(table, old, new, *rights)
    for lacking in rights:
        message = "a resource you can't delete" if lacking == DELETE else "cannot set blockOwnerDeletion"
        with pytest.raises(ApiError, match=message):
            await write(table, old, new, *(right for right in rights if right != lacking))


async def test_the_status_of_a_pod_is_exempt(table: Any) -> None:
    await write(table, [], [BLOCKED], subresource="status")


async def test_the_permissions_name_the_group_the_version_and_the_subresource(table: Any) -> None:
    user, owned = UserInfo(username="operator"), ObjectMeta(owner_references=(BLOCKED,))
    ctx = AdmissionContext(
        user,
        table.get("apps", "v1", "deployments"),
        0.0,
        SeededRandom(1),
        namespace="shop",
        name="db",
        subresource="status",
        operation="UPDATE",
        object=Deployment(metadata=owned),
        old_object=Deployment(),
    )
    where = {"user": user, "api_group": "apps", "api_version": "v1", "namespace": "shop"}
    delete = Attributes(verb="delete", resource="deployments", subresource="status", name="db", **where)
    finalize = Attributes(
        verb="update", resource="replicasets", subresource="finalizers", name="web", **where
    )
    anything = replace(finalize, api_group="*", api_version="*", resource="*", namespace="", name="*")
    for needed in (Permissions(delete, finalize), Permissions(delete, anything)):
        await OwnerReferencesPermissionEnforcement(table, needed).validate(ctx)
        for permissions in needed.iter_neighbours():
            with pytest.raises(ApiError, match="cannot set"):
                await OwnerReferencesPermissionEnforcement(table, permissions).validate(ctx)
