"""Using a signer needs a permission for that signer, or for its domain."""

import pytest

from kube.api.types.authentication_v1 import UserInfo
from kube.apiserver.authorization.interface import Attributes
from kube.apiserver.authorization.signers import is_authorized_for_signer
from tests.permissions import Permissions

JANE = UserInfo(username="jane")


@pytest.mark.parametrize("name", ["example.com/web", "example.com/*"])
async def test_a_signer_needs_exactly_one_of_these_permissions(name):
    group = "certificates.k8s.io"
    needed = Permissions(
        Attributes(user=JANE, verb="sign", api_group=group, api_version="*", resource="signers", name=name)
    )
    assert await is_authorized_for_signer(needed, JANE, "sign", "example.com/web")
    assert not await is_authorized_for_signer(needed, JANE, "sign", "example.org/web")
    for permissions in needed.iter_neighbours():
        assert not await is_authorized_for_signer(permissions, JANE, "sign", "example.com/web")
