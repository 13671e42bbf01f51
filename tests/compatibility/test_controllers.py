"""Upstream's conformance tests of the controllers that charts wait for: test/e2e/apps, test/e2e/apimachinery (quotas) and
test/e2e/network (mirrored endpoints).
"""

from typing import Any

import pytest

from tests.compatibility.rest import Rest
from tests.compatibility.test_apps import CONTAINER, ready, workload

PORT = {"containerPort": 21017, "hostPort": 21017}


def pod(name: str, **spec: Any) -> dict[str, Any]:
    return {"metadata": {"name": name, "labels": {"foo": "bar"}}, "spec": {"containers": [CONTAINER], **spec}}


class TestStatefulSet:
    """[sig-apps] StatefulSet"""

    def test_should_have_a_working_scale_subresource(self, rest: Rest, apps: str) -> None:
        item = f"{apps}/statefulsets/s"
        rest.create(f"{apps}/statefulsets", workload("s", 1, serviceName="s"))
        rest.until(item, ready(1))
        scale = rest.get(f"{item}/scale")
        assert (scale["spec"], scale["status"]["replicas"]) == ({"replicas": 1}, 1)
        scale["spec"]["replicas"] = 2
        assert rest.put(f"{item}/scale", scale)["spec"]["replicas"] == 2
        assert rest.get(item)["spec"]["replicas"] == 2
        rest.merge(f"{item}/scale", {"spec": {"replicas": 4}})
        rest.until(item, ready(4))

    def test_should_validate_status_endpoints(self, rest: Rest, apps: str) -> None:
        item = f"{apps}/statefulsets/s"
        rest.create(f"{apps}/statefulsets", workload("s", 1, serviceName="s"))
        rest.until(item, lambda got: got["status"].get("availableReplicas") == 1)
        conditions = [{"type": "StatusPatched", "status": "True"}]
        patched = rest.merge(f"{item}/status", {"status": {"conditions": conditions}})
        assert [each["type"] for each in patched["status"]["conditions"]] == ["StatusPatched"]

    @pytest.mark.long
    def test_should_recreate_evicted_statefulset(self, rest: Rest, core: str, apps: str) -> None:
        container = {**CONTAINER, "ports": [PORT]}
        rest.create(f"{core}/pods", pod("first", nodeName="node-0", containers=[container]))
        rest.until(f"{core}/pods/first", lambda got: got["status"]["phase"] == "Running")
        conflicting = workload("s", 1, serviceName="s")
        conflicting["spec"]["template"]["spec"] = {"nodeName": "node-0", "containers": [container]}
        rest.create(f"{apps}/statefulsets", conflicting)
        uid = rest.until(f"{core}/pods/s-0", bool)["metadata"]["uid"]
        rest.until(f"{core}/pods/s-0", lambda got: got["metadata"]["uid"] != uid)
        rest.delete(f"{core}/pods/first", gracePeriodSeconds=0)
        rest.until(f"{apps}/statefulsets/s", ready(1))


class TestControllerRevision:
    """[sig-apps] ControllerRevision"""

    def test_should_manage_the_lifecycle_of_a_controllerrevision(self, rest: Rest, apps: str) -> None:
        url = f"{apps}/controllerrevisions"

        def count(wanted: int) -> list[Any]:
            found: list[Any] = rest.until(url, lambda got: len(got["items"]) == wanted)["items"]
            return found

        rest.create(f"{apps}/daemonsets", workload("d"))
        rest.until(f"{apps}/daemonsets/d", lambda got: got["status"]["numberReady"] == 2)
        (first,) = count(1)
        metadata = {key: first["metadata"][key] for key in ("labels", "ownerReferences")}
        copy = {
            "metadata": {**metadata, "name": "copy"},
            "data": first["data"],
            "revision": first["revision"] + 1,
        }
        rest.create(url, copy)
        assert len(rest.get(url)["items"]) == 2  # only a change of the DaemonSet would remove the surplus one
        rest.delete(f"{url}/{first['metadata']['name']}")
        (second,) = count(1)
        rest.merge(f"{url}/{second['metadata']['name']}", {"metadata": {"labels": {"old": "yes"}}})
        change = {"template": {"spec": {"terminationGracePeriodSeconds": 1}}}
        rest.strategic(f"{apps}/daemonsets/d", {"spec": change})
        count(2)
        rest.delete(url, labelSelector="old=yes")
        (third,) = count(1)
        assert third["revision"] == 3


class TestDisruptionController:
    """[sig-apps] DisruptionController"""

    def test_should_block_an_eviction_until_the_pdb_is_updated_to_allow_it(
        self, rest: Rest, core: str, namespace: str
    ) -> None:
        url = f"/apis/policy/v1/namespaces/{namespace}/poddisruptionbudgets"
        for name in "abc":
            rest.create(f"{core}/pods", pod(name))
        selector = {"matchLabels": {"foo": "bar"}}
        rest.create(url, {"metadata": {"name": "foo"}, "spec": {"minAvailable": 3, "selector": selector}})
        rest.until(f"{url}/foo", lambda got: got.get("status", {}).get("currentHealthy") == 3)
        eviction = {"metadata": {"name": "a"}}
        refused = rest.refused(429, "TooManyRequests", "POST", f"{core}/pods/a/eviction", eviction)
        assert refused["details"]["causes"][0]["reason"] == "DisruptionBudget"
        rest.merge(f"{url}/foo", {"spec": {"minAvailable": 2}})
        rest.until(f"{url}/foo", lambda got: got["status"]["disruptionsAllowed"] == 1)
        rest.create(f"{core}/pods/a/eviction", eviction)
        rest.gone(f"{core}/pods/a")

    def test_should_update_and_patch_poddisruptionbudget_status(
        self, rest: Rest, core: str, namespace: str
    ) -> None:
        url = f"/apis/policy/v1/namespaces/{namespace}/poddisruptionbudgets"
        rest.create(f"{core}/pods", pod("a"))
        selector = {"matchLabels": {"foo": "bar"}}
        rest.create(url, {"metadata": {"name": "foo"}, "spec": {"minAvailable": 1, "selector": selector}})
        budget = rest.until(f"{url}/foo", lambda got: got.get("status", {}).get("currentHealthy") == 1)
        now = budget["metadata"]["creationTimestamp"]
        rest.merge(f"{url}/foo/status", {"status": {"disruptedPods": {"a": now}}})
        rest.until(f"{url}/foo", lambda got: got["status"]["currentHealthy"] == 0)
        assert rest.get(f"{url}/foo")["status"]["disruptedPods"] == {"a": now}
        patched = rest.merge(f"{url}/foo/status", {"status": {"disruptedPods": None}})
        assert "disruptedPods" not in patched["status"]


class TestQuota:
    """[sig-api-machinery] ResourceQuota, [sig-apps] ReplicationController"""

    def test_should_surface_a_failure_condition_on_a_common_issue_like_exceeded_quota(
        self, rest: Rest, core: str
    ) -> None:
        rest.create(f"{core}/resourcequotas", {"metadata": {"name": "q"}, "spec": {"hard": {"pods": "2"}}})
        rest.until(f"{core}/resourcequotas/q", lambda got: got["status"].get("hard") == {"pods": "2"})
        body = workload("r", 3)
        body["spec"]["selector"] = {"name": "r"}
        rest.create(f"{core}/replicationcontrollers", body)
        item = f"{core}/replicationcontrollers/r"
        rest.until(item, lambda got: got["status"].get("conditions"))
        rest.merge(item, {"spec": {"replicas": 2}})
        rest.until(item, lambda got: not got["status"].get("conditions"))

    def test_should_apply_changes_to_a_resourcequota_status(self, rest: Rest, core: str) -> None:
        item = f"{core}/resourcequotas/q"
        hard = {"cpu": "500m", "memory": "500Mi"}
        rest.create(f"{core}/resourcequotas", {"metadata": {"name": "q"}, "spec": {"hard": hard}})
        more = {"cpu": "2", "memory": "2Gi"}
        assert rest.merge(f"{item}/status", {"status": {"hard": more}})["status"]["hard"] == more
        rest.until(item, lambda got: got["status"] == {"hard": hard, "used": {"cpu": "0", "memory": "0"}})
