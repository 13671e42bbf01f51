"""Priority and fairness: requests are sorted into levels, and rejected if their level has no seat."""

from tests.compatibility.rest import Rest

FLOWS = "/apis/flowcontrol.apiserver.k8s.io/v1"
LEVELS, SCHEMAS = f"{FLOWS}/prioritylevelconfigurations", f"{FLOWS}/flowschemas"
NO_SEATS = {
    "type": "Limited",
    "limited": {
        "nominalConcurrencyShares": 0,
        "borrowingLimitPercent": 0,
        "limitResponse": {"type": "Reject"},
    },
}
JANE = {"Impersonate-User": "jane"}
JANES_REQUESTS = {
    "subjects": [{"kind": "User", "user": {"name": "jane"}}],
    "nonResourceRules": [{"verbs": ["*"], "nonResourceURLs": ["/version"]}],
}


def test_the_default_flow_control_objects_exist(rest: Rest) -> None:
    rest.until(SCHEMAS, lambda found: len(found["items"]) == 11)
    assert len(rest.get(LEVELS)["items"]) == 8
    exempt = rest.until(f"{SCHEMAS}/exempt", lambda found: found["status"])
    assert exempt["status"]["conditions"][0]["reason"] == "Found"
    level = rest.get(f"{LEVELS}/exempt")
    headers = rest("GET", "/version").headers
    assert headers["X-Kubernetes-PF-FlowSchema-UID"] == exempt["metadata"]["uid"]
    assert headers["X-Kubernetes-PF-PriorityLevel-UID"] == level["metadata"]["uid"]


def test_a_request_without_a_seat_is_rejected(rest: Rest) -> None:
    spec = {
        "priorityLevelConfiguration": {"name": "no-seats"},
        "matchingPrecedence": 10,
        "rules": [JANES_REQUESTS],
    }
    schema = rest.create(SCHEMAS, {"metadata": {"name": "jane"}, "spec": spec})
    dangling = rest.until(f"{SCHEMAS}/jane", lambda found: found["status"])
    assert dangling["status"]["conditions"][0]["reason"] == "NotFound"
    assert rest("GET", "/version", headers=JANE).status == 200
    rest.create(LEVELS, {"metadata": {"name": "no-seats"}, "spec": NO_SEATS})
    rest.until(f"{SCHEMAS}/jane", lambda found: found["status"]["conditions"][0]["reason"] == "Found")
    reply = rest("GET", "/version", headers=JANE)
    assert (reply.status, reply.body) == (429, b"Too many requests, please try again later.\n")
    assert reply.headers["Retry-After"] == "1"
    assert reply.headers["X-Kubernetes-PF-FlowSchema-UID"] == schema["metadata"]["uid"]
    assert rest("GET", "/version", headers={"Impersonate-User": "joe"}).status == 200
