"""Tables for the parts of the guard that do no I/O."""

import json
import math

import pytest
from multidict import CIMultiDict

from kube.apiserver.endpoints.requestinfo import request_info
from kube.apiserver.http.messages import HttpRequest
from kube.existing import cleanup, hazards, removal
from kube.existing.bodies import decode_body, decode_object, pin_version
from kube.existing.changes import Change, JournaledWrite
from kube.existing.client_write import ClientWrite
from kube.existing.creations import Creation
from kube.existing.journal import Journal
from kube.existing.objects import CRDS, Inventory
from tests.existing.world import build_item, owned_by

DATABASES = "databases.example.com"
HELD = {"finalizers": ["drop"]}
GOING = {"deletionTimestamp": "2026-01-01T00:00:00Z"}


def list_items(*items, unread=()):
    return Inventory({each.uid: each for each in items}, set(unread))


def managed_by(*managers):
    return {"managedFields": [{"manager": each} for each in managers]}


CHANGES = {
    "one edit": ([(1, 2)], 2, 1, False),
    "two edits": ([(1, 2), (2, 3)], 3, 1, False),
    "added": ([(None, 2)], 2, None, False),
    "removed": ([(1, None)], None, 1, False),
    "false is a value": ([(False, True)], True, False, False),
    "overwritten afterwards": ([(1, 2)], 5, 5, True),
    "overwritten in between": ([(1, 2), (5, 3)], 3, 5, False),
    "overwritten with an earlier value": ([(1, 2), (4, 5)], 2, 2, True),
    "restored already": ([(1, 2)], 1, 1, False),
    "lost and stored": ([(1, 2), (2, 3, "lost")], 3, 1, False),
    "lost and not stored": ([(1, 2), (2, 3, "lost")], 2, 1, False),
    "an added map": ([(None, {"a": 1})], {"a": 1}, None, False),
    "a map that others fill too": ([(None, {"a": 1})], {"a": 1, "b": 2}, {"b": 2}, False),
    "an empty map": ([({}, {"a": 1})], {"a": 1}, {}, False),
    "a map in place of a number": ([(1, {"a": 1})], {"a": 1}, 1, False),
    "another's map in place of a removed number": ([(1, None)], {"a": 1}, {"a": 1}, False),
    "a list that others extend": ([(["a"], ["a", "b"])], ["a", "b", "c"], ["a", "c"], False),
    "a removed element": ([(["a", "b"], ["a"])], ["a", "c"], ["a", "c", "b"], False),
    "an element that both edit": ([([{"a": 1}], [{"a": 2}])], [{"a": 3}], [{"a": 3}], True),
}


@pytest.mark.parametrize(("edits", "found", "wanted", "is_kept"), CHANGES.values(), ids=CHANGES)
def test_a_field_gets_the_last_value_that_is_not_the_tests(edits, found, wanted, is_kept):
    def wrap(value, other):
        return {"other": other} if value is None else {"field": value, "other": other}

    writes = [JournaledWrite(wrap(old, 0), wrap(new, 0), is_certain=not lost) for old, new, *lost in edits]
    change = Change(build_item("configmaps", "a"), writes=writes)
    assert change.restore(wrap(found, 1)) == (wrap(wanted, 1), ["field"] * is_kept)


def test_the_record_of_a_renewed_lease_does_not_grow():
    change = Change(build_item("leases.coordination.k8s.io", "a"))
    for number in range(100):
        change.writes.append(write := JournaledWrite({"time": number}, {}))
        change.confirm(write, {"time": number + 1})
    assert (len(change.writes), change.restore({"time": 100})[0]) == (1, {"time": 0})


def test_managers_get_their_fields_back_and_keep_their_new_ones():
    def build(**fields):
        entries = [{"manager": name, "fieldsV1": {key: {} for key in keys}} for name, keys in fields.items()]
        return build_item("configmaps", "x", metadata={"managedFields": entries})

    restored = Change(build(owner="ab", robbed="c"), {"test"}).restore_managers(
        build(owner="bd", test="ac", new="e")
    )
    assert restored == build(owner="abd", robbed="c", new="e").metadata["managedFields"]


def build_map(name="x", manager="test", value="1", **metadata):
    return build_item(
        "configmaps", name, metadata=managed_by(manager) | metadata, data={"key": value, "default": "2"}
    )


CREATIONS = {
    "the same": ([build_map()], "x", []),
    "nothing": ([], None, []),
    "another name": ([build_map("y")], None, []),
    "there before the request": ([build_map(uid="known")], None, []),
    "another manager and content": ([build_map(manager="other", value="9")], None, []),
    "another content": ([build_map(value="9")], None, ["x"]),
    "another manager": ([build_map(manager="other")], None, ["x"]),
}


@pytest.mark.parametrize(("objects", "created", "doubts"), CREATIONS.values(), ids=CREATIONS)
def test_a_lost_creation_is_recognized_by_name_manager_and_content(objects, created, doubts):
    sent = build_item("configmaps", "x", data={"key": "1"}, immutable=False)
    found, possible = Creation(sent, "test", frozenset({"known"})).identify(objects)
    assert (found and found.name, [each.name for each in possible]) == (created, doubts)


@pytest.mark.parametrize("may_update", [False, True])
def test_a_lost_apply_may_have_changed_an_object_that_has_another_manager_too(may_update):
    shared = build_map(**managed_by("other", "test"))
    creation = Creation(build_item("configmaps", "x", data={"key": "1"}), "test", may_update=may_update)
    assert creation.identify([shared]) == ((None, [shared]) if may_update else (shared, []))


def test_two_equal_objects_with_a_generated_name_are_both_in_doubt():
    creation = Creation(build_item("configmaps", "", metadata={"generateName": "x-"}), "test")
    objects = [build_map(name, generateName="x-") for name in ("x-1", "x-2")]
    assert creation.identify([objects[0], build_map("x-3")]) == (objects[0], [])
    assert creation.identify(objects) == (None, objects)


NAMESPACE = build_item("namespaces", "new")
SERVICE = build_item("services", "web", "a", {"uid": "service"})
STATEFUL_SET = build_item(
    "statefulsets.apps", "db", "a", spec={"volumeClaimTemplates": [{"metadata": {"name": "d"}}]}
)
CREATED = (
    NAMESPACE,
    SERVICE,
    STATEFUL_SET,
    build_item(CRDS, DATABASES),
    build_item("deployments.apps", "app", "a"),
)
PROVISIONED = {"annotations": {"pv.kubernetes.io/provisioned-by": "driver"}}
TIES = {
    "in its namespace": (build_item("secrets", "x", "new"), True),
    "in another namespace": (build_item("secrets", "x", "a"), False),
    "of its CRD": (build_item(DATABASES, "x", "a"), True),
    "its dependent": (build_item("secrets", "x", "a", owned_by("app")), True),
    "a dependent of two": (build_item("secrets", "x", "a", owned_by("app", "theirs")), False),
    "an older dependent": (build_item("secrets", "older", "a", owned_by("app")), False),
    "its label": (build_item("secrets", "x", "a", {"labels": {"run": "1"}}), True),
    "another run's label": (build_item("secrets", "x", "a", {"labels": {"run": "2"}}), False),
    "older with its label": (build_item("secrets", "older", "a", {"labels": {"run": "1"}}), False),
    "its Endpoints": (build_item("endpoints", "web", "a"), True),
    "Endpoints elsewhere": (build_item("endpoints", "web", "b"), False),
    "its PVC": (build_item("persistentvolumeclaims", "d-db-0", "a"), True),
    "a PVC elsewhere": (build_item("persistentvolumeclaims", "d-db-0", "b"), False),
    "the PVC of a longer name": (build_item("persistentvolumeclaims", "d-db-2-0", "a"), False),
    "its volume": (
        build_item("persistentvolumes", "x", "", PROVISIONED, spec={"claimRef": {"uid": "db"}}),
        True,
    ),
    "a volume made by hand": (build_item("persistentvolumes", "x", spec={"claimRef": {"uid": "db"}}), False),
    "its Event": (build_item("events", "x", "a", involvedObject={"uid": "app"}), True),
    "its last pod": (build_item("pods", "app-1", "a", owned_by("gone") | GOING), True),
    "a running pod of its name": (build_item("pods", "app-1", "a", owned_by("gone")), False),
}


def open_journal(*unread):
    journal = Journal(list_items(build_item("secrets", "older", "a"), unread=unread), {"run": "1"})
    for each in CREATED:
        journal.record_creation(each)
    return journal


@pytest.mark.parametrize(("item", "is_own"), TIES.values(), ids=TIES)
def test_an_object_is_the_tests_only_with_evidence(item, is_own):
    assert (item in open_journal().select_own(list_items(*CREATED, item))) == is_own


@pytest.mark.parametrize("tie", ["in its namespace", "of its CRD", "its Endpoints", "its PVC"])
def test_what_belongs_to_a_successor_with_the_same_name_is_not_the_tests(tie):
    successors = [
        each._replace(tree=each.tree | {"metadata": each.metadata | {"uid": f"{each.uid}-2"}})
        for each in CREATED
    ]
    assert open_journal().select_own(list_items(*successors, TIES[tie][0])) == []


@pytest.mark.parametrize(
    ("tie", "is_own"), [("in its namespace", True), ("its dependent", False), ("its PVC", False)]
)
def test_an_object_whose_list_failed_before_the_test_may_be_older(tie, is_own):
    item = TIES[tie][0]
    assert (item in open_journal("").select_own(list_items(*CREATED, item))) == is_own


SECRET = build_item("secrets", "secret", "new")
ORDERS = {
    "all at once": ([NAMESPACE, SECRET], {"new", "secret"}),
    "a finalized custom object": (
        [NAMESPACE, build_item(DATABASES, "db", "new", HELD), build_item("secrets", "held", "new", HELD)],
        {"db"},
    ),
    "a finalized built-in object": (
        [build_item(DATABASES, "db"), build_item("services", "s", "a", HELD)],
        {"s"},
    ),
    "a custom object": ([SECRET, build_item(DATABASES, "db")], {"db"}),
    "Kubernetes' own finalizer": (
        [
            SECRET,
            build_item("persistentvolumeclaims", "c", "a", {"finalizers": ["kubernetes.io/pvc-protection"]}),
        ],
        {"secret", "c"},
    ),
    "the owner first": (
        [
            SECRET,
            build_item("configmaps", "owner"),
            build_item(DATABASES, "db", "a", HELD | owned_by("owner")),
        ],
        {"owner"},
    ),
    "no namespace as an owner": (
        [NAMESPACE, build_item(DATABASES, "db", "new", HELD | owned_by("new"))],
        {"db"},
    ),
    "a cycle": ([SECRET, *(build_item(DATABASES, a, "", owned_by(b)) for a, b in ("xy", "yx"))], {"x", "y"}),
    "a finalized namespace with its content": (
        [build_item("namespaces", "new", "", HELD), SECRET, build_item("deployments.apps", "operator", "a")],
        {"new", "secret"},
    ),
    "a terminating replacement": ([SECRET, build_item(DATABASES, "again", "new", HELD | GOING)], {"again"}),
    "a replacement": ([SECRET, build_item(DATABASES, "again", "new", HELD)], {"secret", "again"}),
}


@pytest.mark.parametrize(("own", "names"), ORDERS.values(), ids=ORDERS)
def test_what_an_operator_finalizes_is_deleted_first(own, names):
    assert {each.name for each in removal.choose_deletions(own, {"again"})} == names


@pytest.mark.parametrize(
    ("name", "managers", "options", "seconds"),
    [
        ("added", ["test"], {}, 1),
        ("added", ["test"], {"is_watched": True}, 30),
        ("added", ["test", "operator"], {}, 30),
        ("manifest", ["test"], {}, 30),
        ("template", ["test"], {}, 30),
        ("manifest", ["test", "operator"], {}, math.inf),
        ("found", ["test"], {}, math.inf),
        ("unknown", ["test"], {}, math.inf),
        ("kubernetes.io/pvc-protection", [], {}, math.inf),
        ("kubernetes.io/pvc-protection", [], {"has_controllers": False}, 0),
        ("service.kubernetes.io/load-balancer-cleanup", [], {"has_controllers": False}, math.inf),
    ],
)
def test_a_finalizer_is_removed_only_if_the_test_has_written_it(name, managers, options, seconds):
    journal = Journal(Inventory(), managers={"test"})
    manifest = {
        "metadata": {"finalizers": ["manifest"]},
        "spec": {"template": {"metadata": {"finalizers": ["template"]}}},
    }
    journal.record_finalizers(manifest, None)
    old = build_item(DATABASES, "db", metadata={"finalizers": ["found"]})
    journal.record_finalizers({"metadata": {"finalizers": ["found"]}}, old)
    journal.record_finalizers([{"op": "add", "path": "/metadata/finalizers/-", "value": "added"}], old)
    item = build_item(DATABASES, "db", metadata=managed_by(*managers))
    options = {"is_watched": False, "has_controllers": True} | options
    assert removal.find_finalizer_timeout(name, item, journal, **options) == seconds


ACCOUNT = build_item("serviceaccounts", "default", "kube-system")
BROKEN = "NamespaceDeletionDiscoveryFailure"
NAMESPACES = {
    "the controller has not begun": (None, 60, [ACCOUNT], "", "", None),
    "the controller is off": (None, 90, [ACCOUNT], "", "", 0),
    "no controller manager": (None, 0, [], "", "", 0),
    "no controller manager, and content": (None, 0, [SECRET], "", "", None),
    "the controller is at work": ("NamespaceContentRemaining", 170, [ACCOUNT], "", "", None),
    "a broken API that the controller has not met yet": (None, 6, [ACCOUNT], "m", "m", None),
    "an API that was broken before": (BROKEN, 9, [ACCOUNT], "m", "m", 9),
    "the same, and content": (BROKEN, 9, [ACCOUNT, SECRET], "m", "m", None),
    "an API that may recover": (BROKEN, 9, [ACCOUNT], "", "m", None),
    "an API that has recovered": (BROKEN, 9, [ACCOUNT], "m", "", None),
    "an API that does not recover": (BROKEN, 30, [ACCOUNT], "", "m", 9),
}


@pytest.mark.parametrize(
    ("condition", "waited", "items", "before", "now", "pause"), NAMESPACES.values(), ids=NAMESPACES
)
def test_a_namespace_is_forced_only_if_it_cannot_finish(*, condition, waited, items, before, now, pause):
    conditions = (
        [{"type": condition, "status": "True", "lastTransitionTime": "2026-01-01T00:00:08Z"}]
        if condition
        else []
    )
    namespace = build_item(
        "namespaces", "new", "", GOING, spec={"finalizers": ["kubernetes"]}, status={"conditions": conditions}
    )
    inventories = list_items(*items, unread=now), list_items(unread=before)
    assert removal.plan_forced_finalization(namespace, waited, *inventories) == pause


CSRS = "certificatesigningrequests.certificates.k8s.io"


@pytest.mark.parametrize(
    ("resource", "old", "new", "hazard"),
    [
        ("configmaps", {}, {"data": {"a": "1"}}, ""),
        ("configmaps", {"metadata": HELD}, {}, ""),
        ("configmaps", {"metadata": HELD | GOING}, {"metadata": GOING}, "it removes a finalizer"),
        ("configmaps", {}, {"metadata": owned_by("new")}, "it gives"),
        ("configmaps", {}, {"immutable": True}, "it freezes"),
        (CSRS, {}, {"status": {"certificate": "a"}}, "it signs"),
        (CSRS, {}, {"metadata": {"labels": {"a": "1"}}}, ""),
        ("deployments.apps", {"spec": {"replicas": 1}}, {"spec": {"replicas": 0}}, "it changes the spec"),
        ("pods", {"status": {"phase": "Running"}}, {"status": {"phase": "Failed"}}, "it changes the phase"),
        ("nodes", {}, {"spec": {"taints": [{"effect": "NoSchedule"}]}}, ""),
        ("nodes", {}, {"spec": {"taints": [{"effect": "NoExecute"}]}}, "it evicts"),
    ],
)
def test_a_change_is_a_hazard_if_it_cannot_be_undone(resource, old, new, hazard):
    found = hazards.find_hazard_of_change(build_item(resource, "x", **old), build_item(resource, "x", **new))
    assert found.startswith(hazard)
    assert bool(found) == bool(hazard)


@pytest.mark.parametrize(
    ("body", "pinned"),
    [
        (b'{"data": {}}', {"data": {}, "metadata": {"resourceVersion": "7"}}),
        (b"[]", [{"op": "replace", "path": "/metadata/resourceVersion", "value": "7"}]),
        (b'{"metadata": {"resourceVersion": "6"}}', None),
        (b'{"metadata": null}', None),
        (b"1", None),
    ],
)
def test_a_write_gets_the_version_that_was_read_unless_it_has_one(body, pinned):
    assert pin_version(json.loads(body), "7") == pinned


@pytest.mark.parametrize(
    ("body", "content_type", "tree"),
    [
        (b"a: 1", "application/apply-patch+yaml", {"a": 1}),
        (b"a: [", "application/apply-patch+yaml", None),
        (b"k8s\0\xff", "application/vnd.kubernetes.protobuf", None),
        (b"[" * 100_000, "application/json", None),
        (b'"\xff"', "application/json", None),
    ],
    ids=["yaml", "broken yaml", "broken protobuf", "too deep", "not UTF-8"],
)
def test_a_body_that_cannot_be_read_is_left_to_the_server(body, content_type, tree):
    assert decode_body(body, content_type) == tree


def test_a_response_that_is_no_object_counts_as_empty():
    assert decode_object(b"[1]") == {}


def test_an_object_in_another_namespace_is_no_replacement():
    items = [build_item("pods", "web", namespace) for namespace in ("a", "b", "default")]
    assert len(set(map(cleanup._identify, items))) == 3


@pytest.mark.parametrize(
    ("path", "is_pinned"),
    [("/api/v1/namespaces/a/configmaps/a", True), ("/apis/node.k8s.io/v1/runtimeclasses/a", False)],
)
def test_an_update_gets_a_version_unless_the_server_demands_one_from_the_client(path, is_pinned):
    request = HttpRequest("PUT", path, CIMultiDict({"Content-Type": "application/yaml"}))
    write = ClientWrite.decode(request, request_info("PUT", path, {}), b"metadata: {name: a}", (), 0.0)
    sent = write.for_version(build_item("configmaps", "a", metadata={"resourceVersion": "7"}))
    assert sent.body["metadata"].get("resourceVersion") == ("7" if is_pinned else None)
    assert sent.http.header("Content-Type") == ("application/json" if is_pinned else "application/yaml")
