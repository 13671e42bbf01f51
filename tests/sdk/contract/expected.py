"""What each row must do. The four ways share the client's code, so their agreement can't reveal a bug in it.

A case is named by its options. ``?`` stands for a value that the row computes from the ``World``.
"""

from typing import NamedTuple
from unittest.mock import ANY


class Outcome(NamedTuple):
    result: object
    written: tuple = ()
    deleted: tuple = ()
    warnings: int = 0


def name_case(options):
    return " ".join(f"{name}={'?' if callable(value) else value}" for name, value in options.items())


def summarize(outcome):
    deleted = tuple(each.strip("<>") for each in outcome["deleted"])
    return Outcome(
        _describe(outcome["result"]), _describe(outcome["written"]), deleted, len(outcome["warnings"])
    )


def _describe(value):
    match value:
        case {"raises": name}:
            return f"raises {value.get('code', name)}"
        case {"kind": kind, "metadata": meta}:
            changes = (
                f"{name}={each}" for name, each in _find_changes(value).items() if each not in (None, "")
            )
            return " ".join((kind, f"{meta['namespace']}/{meta['name']}", *changes))
        case {"status": status}:
            return status
        case list() | tuple():
            return tuple(map(_describe, value))
    return value


def _find_changes(obj):
    """Returns the fields that the rows change. Those that still have their initial values are empty."""
    meta = obj["metadata"]
    spec = obj.get("spec", {})
    status = obj.get("status", {})
    gate = next((each for each in status.get("conditions", ()) if each["type"] == "example.com/Gate"), {})
    return {
        "replicas": None if spec.get("replicas") == 1 else spec.get("replicas"),
        "status.replicas": status.get("replicas") or None,
        "node": spec.get("nodeName") if meta["name"] == "unbound" else None,
        "gate": ",".join(gate[key] for key in ("status", "reason", "message") if gate.get(key)),
        "status.message": status.get("message"),
        "mine": ",".join(
            each["operation"] for each in meta.get("managedFields", ()) if each["manager"] == "mine"
        ),
        "owner": ",".join(each["name"] for each in meta.get("ownerReferences", ())),
        "grace": meta.get("deletionGracePeriodSeconds"),
        "finalizers": ",".join(meta.get("finalizers", ())),
    }


def raises(code_or_type):
    return Outcome(f"raises {code_or_type}")


def writes(obj, warnings=0):
    return Outcome(obj, written=(obj,), warnings=warnings)


def writes_all(objects):
    return Outcome(objects, written=objects)


def deletes_all(objects):
    return Outcome(objects, deleted=objects)


def deployments(names, namespaces="default", changes=""):
    return tuple(
        f"Deployment {namespace}/{name} {changes}".strip()
        for namespace in namespaces.split()
        for name in names.split()
    )


def watches(added, modified, namespaces="default other", *, has_bookmark=False):
    events = [("ADDED", f"<{each}>", 1) for each in deployments(added, namespaces)]
    if has_bookmark:
        events.append(("BOOKMARK", "k8s.io/initial-events-end", 0))
    events += [("MODIFIED", f"<{each}>", 2) for each in deployments(modified, namespaces)]
    return Outcome(tuple(events), written=ANY)  # the row itself scales the Deployments


BOTH = "default other"
A = "Deployment default/a"
OTHER_A = "Deployment other/a"
FIRST = "Deployment default/first"
NEW = "Deployment default/new"
POD = "Pod default/a"
ALL = deployments("a b c", BOTH)
DEPLOYMENTS = (("apps", "v1", "deployments"), "Deployment", True)
SITES = (("example.com", "v1", "sites"), "Site", True)
LOG = "main in default\nsecond\nthird\n"
FOREGROUND = "finalizers=foregroundDeletion"
OTHER_UID = "preconditions=Preconditions(uid='other')"

_EVICTIONS = {
    "": Outcome("Success", written=(f"{POD} grace=30",)),
    "namespace=other": Outcome("Success", written=("Pod other/a grace=30",)),
    "dry_run=True": Outcome("Success"),
}
_SCALE_UPDATES = {
    "": Outcome("Scale default/a replicas=5", written=(f"{A} replicas=5",)),
    "namespace=other": Outcome("Scale other/a replicas=5", written=(f"{OTHER_A} replicas=5",)),
    "dry_run=True": Outcome("Scale default/a replicas=5"),
}
_SCALE_READS = {"": Outcome("Scale default/a"), "namespace=other": Outcome("Scale other/a")}

EXPECTED = {
    "get": {
        "": Outcome(A),
        "namespace=other": Outcome(OTHER_A),
        "resource_version=?": Outcome(A),
        "resource_version=nonsense": raises(500),
        "name=missing": raises(404),
        "missing_ok=True": Outcome(A),
        "name=missing missing_ok=True": Outcome(None),
    },
    "list": {
        "": Outcome((ALL, ())),
        "namespace=other": Outcome((deployments("a b c", "other"), ())),
        "label_selector=app in (a, c)": Outcome((deployments("a c", BOTH), ())),
        "label_selector={'app': 'a'}": Outcome(((A, OTHER_A), ())),
        "field_selector=metadata.name=a": Outcome(((A, OTHER_A), ())),
        "resource_version=? resource_version_match=Exact": Outcome(((A, OTHER_A), ())),
        "limit=2": Outcome((ALL[:2], ALL[2:])),
        "continue_=?": Outcome((ALL[1:], ())),
    },
    "get_subresource": {**_SCALE_READS, "subresource=status": Outcome(A)},
    "get_scale": _SCALE_READS,
    "version": {"": Outcome(True)},
    "why": {
        "": Outcome("Pod default/running: Running, 2/2 ready, restarts: 0"),
        "namespace=other": Outcome("Pod other/running: Running, 2/2 ready, restarts: 0"),
        "name=missing": raises(404),
    },
    "events": {
        "": Outcome(("Event default/a",)),
        "namespace=other": Outcome(("Event other/a",)),
        "name=b": Outcome(()),
        "name=a,b=c": Outcome(()),
    },
    "discover": {
        "": Outcome(DEPLOYMENTS),
        "kind=sites": Outcome(SITES),
        "kind=nonsense": raises("LookupError"),
    },
    "now": {"": Outcome("UTC")},
    "resource": {"": Outcome(DEPLOYMENTS), "kind=nonsense": raises("LookupError")},
    "learn_custom_resources": {"": Outcome(SITES)},
    "create": {
        "": writes(NEW),
        "namespace=other": writes("Deployment other/new"),
        "dry_run=True": Outcome(NEW),
        "field_manager=mine": writes(f"{NEW} mine=Update"),
        "unknown_field=True": raises(400),
        "field_validation=Strict unknown_field=True": raises(400),
        "field_validation=Warn unknown_field=True": writes(NEW, warnings=1),
        "field_validation=Ignore unknown_field=True": writes(NEW),
        "owner=?": writes(f"{NEW} owner=b"),
        "name=a": raises(409),
    },
    "update": {
        "": writes(f"{A} replicas=5"),
        "namespace=other": writes(f"{OTHER_A} replicas=5"),
        "dry_run=True": Outcome(f"{A} replicas=5"),
        "field_manager=mine": writes(f"{A} replicas=5 mine=Update"),
        "unknown_field=True": raises(400),
        "field_validation=Strict unknown_field=True": raises(400),
        "field_validation=Warn unknown_field=True": writes(f"{A} replicas=5", warnings=1),
        "field_validation=Ignore unknown_field=True": writes(f"{A} replicas=5"),
        "subresource=status": writes(f"{A} status.replicas=4"),
    },
    "update_status": {
        "": writes(f"{A} status.replicas=4"),
        "namespace=other": writes(f"{OTHER_A} status.replicas=4"),
        "dry_run=True": Outcome(f"{A} status.replicas=4"),
        "field_manager=mine": writes(f"{A} status.replicas=4 mine=Update"),
    },
    "patch": {  # the first warning says that the patch's status is ignored
        "": writes(f"{A} replicas=5", warnings=1),
        "namespace=other": writes(f"{OTHER_A} replicas=5", warnings=1),
        "dry_run=True": Outcome(f"{A} replicas=5", warnings=1),
        "field_manager=mine": writes(f"{A} replicas=5 mine=Update", warnings=1),
        "field_validation=Strict unknown_field=True": raises(422),
        "field_validation=Warn unknown_field=True": writes(f"{A} replicas=5", warnings=2),
        "field_validation=Ignore unknown_field=True": writes(f"{A} replicas=5", warnings=1),
        "type=apply": raises(409),
        "type=apply force=True": writes(f"{A} replicas=5"),
        "type=json subresource=status": writes(f"{A} status.replicas=4"),
        "type=merge": writes(f"{A} replicas=5", warnings=1),
        "type=strategic": writes(f"{A} replicas=5", warnings=1),
    },
    "apply": {
        "": writes_all((FIRST, f"{NEW} replicas=5")),
        "namespace=other": writes_all(("Deployment other/first", "Deployment other/new replicas=5")),
        "dry_run=True": Outcome((FIRST, f"{NEW} replicas=5")),
        "field_manager=mine": writes_all((f"{FIRST} mine=Apply", f"{NEW} replicas=5 mine=Apply")),
        "owner=?": writes_all((f"{FIRST} owner=b", f"{NEW} replicas=5 owner=b")),
        "name=a": Outcome("raises 409", written=(FIRST,)),
        "force=True name=a": Outcome((FIRST, f"{A} replicas=5"), written=(f"{A} replicas=5", FIRST)),
        "subresource=status": writes_all((f"{A} status.replicas=4",)),
        "unknown_field=True": raises(400),
    },
    "create_from_manifest": {
        "": writes_all((FIRST, NEW)),
        "namespace=other": writes_all(deployments("first new", "other")),
        "dry_run=True": Outcome((FIRST, NEW)),
        "name=a": Outcome('deployments.apps "a" already exists', written=(FIRST,)),
        "source=shop.yaml unknown_field=True": Outcome(
            'error decoding shop.yaml: line 28: strict decoding error: unknown field "spec.replica"'
        ),
    },
    "create_subresource": _EVICTIONS,
    "update_subresource": _SCALE_UPDATES,
    "update_scale": _SCALE_UPDATES,
    "set_condition": {
        "": writes(f"{POD} gate=True,Gate"),
        "reason=Tested": writes(f"{POD} gate=True,Tested"),
        "message=text": writes(f"{POD} gate=True,Gate,text"),
        "fields={'message': 'text'}": writes(f"{POD} gate=True,Gate status.message=text"),
        "status=False": writes(f"{POD} gate=False,NotGate"),
        "reason=Tested status=None": writes(f"{POD} gate=Unknown,Tested"),
    },
    "record_event": {
        "": Outcome((("Normal", "text", "Pod"),)),
        "type=Warning": Outcome((("Warning", "text", "Pod"),)),
        "type=Loud": raises("ValueError"),
    },
    "bind": {
        "": Outcome("Success", written=("Pod default/unbound node=absent",)),
        "dry_run=True": Outcome("Success"),
        "name=a": raises(409),
    },
    "scale": {
        "": Outcome(None, written=(f"{A} replicas=5",)),
        "namespace=other": Outcome(None, written=(f"{OTHER_A} replicas=5",)),
        "replicas=0": Outcome(None, written=(f"{A} replicas=0",)),
        "replicas=-1": raises(422),
    },
    "delete": {
        "": writes(f"{POD} grace=30"),
        "namespace=other": writes("Pod other/a grace=30"),
        "dry_run=True": Outcome(f"{POD} grace=30"),
        "grace_period_seconds=0": Outcome(f"{POD} grace=0", deleted=(POD,)),
        "grace_period_seconds=7": writes(f"{POD} grace=7"),
        "propagation_policy=Foreground": writes(f"{POD} grace=30 {FOREGROUND}"),
        "propagation_policy=Background kind=deployment": Outcome("Success", deleted=(A,)),
        "preconditions=?": writes(f"{POD} grace=30"),
        OTHER_UID: raises(409),
        "kind=secret": raises(404),
        "kind=secret missing_ok=True": Outcome("Failure"),
    },
    "evict": {
        **_EVICTIONS,
        "grace_period_seconds=0": Outcome("Success", deleted=(POD,)),
        "grace_period_seconds=7": Outcome("Success", written=(f"{POD} grace=7",)),
        "preconditions=?": _EVICTIONS[""],
        OTHER_UID: raises(409),
    },
    "delete_collection": {
        "": deletes_all(deployments("a b c")),
        "namespace=other": deletes_all(deployments("a b c", "other")),
        "dry_run=True": Outcome(deployments("a b c")),
        "grace_period_seconds=0 kind=pods": deletes_all((POD, "Pod default/b", "Pod default/unbound")),
        "grace_period_seconds=7 kind=pods": Outcome(
            (POD, "Pod default/b", "Pod default/unbound"),
            written=(f"{POD} grace=7", "Pod default/b grace=7"),
            deleted=("Pod default/unbound",),
        ),
        "propagation_policy=Foreground": Outcome(
            deployments("a b c"), written=deployments("a b c", changes=f"grace=0 {FOREGROUND}")
        ),
        "propagation_policy=Background": deletes_all(deployments("a b c")),
        "label_selector=app in (a, c)": deletes_all(deployments("a c")),
        "label_selector={'app': 'a'}": deletes_all((A,)),
        "field_selector=metadata.name=a": deletes_all((A,)),
    },
    "watch": {
        "": watches("a b c", "a b"),
        "namespace=other": watches("a b c", "a b", "other"),
        "label_selector=app in (a, c)": watches("a c", "a"),
        "label_selector={'app': 'a'}": watches("a", "a"),
        "field_selector=metadata.name=a": watches("a", "a"),
        "resource_version=?": watches("b c", "a b"),
        "timeout_seconds=1": watches("a b c", ""),
        "send_initial_events=True": watches("a b c", "a b"),
        "bookmarks=True send_initial_events=True": watches("a b c", "a b", has_bookmark=True),
        "send_initial_events=False": watches("", "a b"),
        "buffer=0": raises("ValueError"),
        "buffer=64": watches("a b c", "a b"),
    },
    "wait_for": {
        "": writes(f"{A} replicas=2"),
        "namespace=other": writes(f"{OTHER_A} replicas=2"),
        "timeout=0": raises("TimeoutError"),
        "timeout=None": writes(f"{A} replicas=2"),
        "timeout=1m": writes(f"{A} replicas=2"),
        "condition=create": Outcome(A),
        "label_selector=app in (a, c)": writes_all(deployments("a c", changes="replicas=2")),
    },
    "wait_for_deletion": {
        "": Outcome(None, deleted=(A,)),
        "namespace=other": Outcome(None, deleted=(OTHER_A,)),
        "timeout=0": raises("TimeoutError"),
        "timeout=None": Outcome(None, deleted=(A,)),
        "replaced=True": Outcome(None, written=(A,), deleted=(A,)),
    },
    "logs": {
        "": Outcome(LOG),
        "namespace=other container=side": Outcome("side in other\nsecond\nthird\n"),
        "container=missing": raises(400),
        "tail_lines=1": Outcome("third\n"),
        "tail_lines=0": Outcome(""),
        "since_seconds=3600": Outcome(LOG),
        "since_seconds=-1": raises(422),
        "previous=True": raises(400),
        "timestamps=True": Outcome("TIME main in default\nTIME second\nTIME third\n"),
        "follow=True": raises("TypeError"),
    },
    "follow_logs": {
        "": Outcome(("main in default", "second", "third")),
        "namespace=other container=side": Outcome(("side in other", "second", "third")),
        "container=missing": raises(400),
        "tail_lines=1": Outcome(("third",)),
    },
    "exec": {
        "": Outcome((0, "main in default\n", "")),
        "namespace=other container=side": Outcome((0, "side in other\n", "")),
        "container=missing": raises(400),
        "stdin=text": Outcome((0, "main in default\ntext", "")),
        "stdin=b'bytes'": Outcome((0, "main in default\nbytes", "")),
        "command=fail": raises(3),
        "check=False command=fail": Outcome((3, "", "failed in main\n")),
    },
    "port_forward": {
        "": Outcome(("HELLO\n", False)),
        "namespace=other": Outcome(("HELLO\n", False)),
        "namespace=kube-public": raises(404),
        "local_port=?": Outcome(("HELLO\n", True)),
        "port=http": Outcome(("HELLO\n", False)),
        "port=missing": raises(400),
    },
    "from_kubeconfig": {
        "": Outcome((A, False)),
        "context=missing": raises("ContextNotFoundError"),
        "resources=?": Outcome((A, True)),
    },
    "as_user": {"": Outcome(("ada", False)), "groups=('team',)": Outcome(("ada", True))},
    "aclose": {"": Outcome(())},
}
