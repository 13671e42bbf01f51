"""For which user a claim for devices is reserved."""

import msgspec
import pytest

from kube.api.helpers.device_claims import consumer_reference
from kube.api.types.core_v1 import Pod
from kube.api.types.resource_v1 import ResourceClaim
from kube.api.types.scheduling_v1beta1 import PodGroup

SHARED, OWN = (
    {"name": "shared", "resourceClaimTemplateName": "gpu"},
    {"name": "own", "resourceClaimName": "mine"},
)
GROUP = msgspec.convert({"metadata": {"name": "gang"}, "spec": {"resourceClaims": [SHARED]}}, PodGroup)
NAMED = [{"name": "shared", "resourceClaimName": "ours"}]


@pytest.mark.parametrize(
    ("claim", "named", "group", "expected"),
    [
        pytest.param("ours", NAMED, GROUP, ("podgroups", "gang"), id="shared"),
        pytest.param("mine", NAMED, GROUP, ("pods", "web"), id="the pod's own"),
        pytest.param("mine", [], GROUP, ("pods", "web"), id="the pod's own, before the shared one is made"),
        pytest.param("ours", NAMED, None, ("pods", "web"), id="no group"),
    ],
)
def test_a_claim_is_reserved_for_the_group_if_its_pods_share_the_claim(claim, named, group, expected):
    spec, status = {"resourceClaims": [SHARED, OWN]}, {"resourceClaimStatuses": named}
    pod = msgspec.convert({"metadata": {"name": "web"}, "spec": spec, "status": status}, Pod)
    user = consumer_reference(pod, group, msgspec.convert({"metadata": {"name": claim}}, ResourceClaim))
    assert (user.resource, user.name) == expected
