"""A pod's ``resourceClaimStatuses`` are kept if an update lacks them, and cleared if it has an empty list."""

import json

import pytest

PODS = "/api/v1/namespaces/default/pods"
NAMED = [{"name": "gpu", "resourceClaimName": "p-gpu"}]


@pytest.mark.parametrize(("given", "left"), [(None, NAMED), ([], None)], ids=["null", "empty"])
@pytest.mark.parametrize("method", ["PUT", "PATCH"])
async def test_only_an_empty_list_clears_claim_statuses(api, method, given, left):
    spec = {
        "containers": [{"name": "c", "image": "i"}],
        "resourceClaims": [{"name": "gpu", "resourceClaimTemplateName": "gpu"}],
    }
    pod = {"metadata": {"name": "p"}, "spec": spec}
    assert (await api.call("POST", PODS, pod)).status == 201
    named = await api.call("PUT", f"{PODS}/p/status", pod | {"status": {"resourceClaimStatuses": NAMED}})
    assert named.json["status"]["resourceClaimStatuses"] == NAMED

    body = json.dumps(pod | {"status": {"resourceClaimStatuses": given}}).encode()
    headers = {"Content-Type": "application/json" if method == "PUT" else "application/merge-patch+json"}
    reply = await api.call(method, f"{PODS}/p/status", body, headers=headers)
    assert reply.status == 200, reply.text
    assert reply.json["status"].get("resourceClaimStatuses") == left
    assert left or "resourceClaimStatuses" not in reply.text  # not in managedFields either
