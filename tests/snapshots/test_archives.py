"""The forms in which a dump arrives. Each must give the same copy as the plain file."""

import bz2
import gzip
import io
import json
import lzma
import tarfile
import tracemalloc
from pathlib import Path

import pytest

from kube import Snapshot, SnapshotError
from kube.snapshots import archives

NODE = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "a", "uid": "1"}}
POD = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "web", "namespace": "shop", "uid": "2"},
    "spec": {"nodeName": "a", "containers": [{"name": "main", "image": "web"}]},
}
START, END = (b"==== %s logs for container main of pod shop/web ====\n" % word for word in (b"START", b"END"))
LOG = b'{"kind": "Pod"\n\xff\xfe==== END logs for container other of pod shop/web ====\nno line break'


def listed(kind, *objects):
    """A list as kubectl cluster-info dump writes it: items have no kind, and an empty list has ``items: null``."""
    items = [{key: each[key] for key in each.keys() - {"kind", "apiVersion"}} for each in objects] or None
    return json.dumps({"kind": f"{kind}List", "apiVersion": "v1", "items": items}, indent=4).encode() + b"\n"


def tar(files):
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for name, data in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(data)
            archive.addfile(member, io.BytesIO(data))
    return packed.getvalue()


CLUSTER_INFO = listed("Pod", POD) + START + LOG + END + listed("Node", NODE)
FOLDER = {"nodes.json": listed("Node", NODE), "shop/pods.json": listed("Pod", POD), "shop/web/logs.txt": LOG}
VELERO = {
    "metadata/version": b"1.1.0",
    "resources/nodes/cluster/a.json": json.dumps(NODE).encode(),
    "resources/pods/namespaces/shop/web.json": json.dumps(POD).encode(),
    "resources/pods/v1-preferredversion/namespaces/shop/web.json": json.dumps(POD).encode(),
    "resources/pods/v0/namespaces/shop/web.json": json.dumps(POD | {"apiVersion": "v0"}).encode(),
}

INTERNAL_FORMAT = [
    {
        "selfLink": "/api/v1/nodes",
        "Items": [{"name": "a", "uid": "1", "Spec": {"PodCIDR": "", "Taints": None}}],
    },
    {
        "selfLink": "/api/v1/namespaces/shop/pods",
        "Items": [
            POD["metadata"] | {"Spec": {"NodeName": "a", "Containers": [{"Name": "main", "Image": "web"}]}}
        ],
    },
]
"""What kubectl 1.9 wrote."""


def without_kind(obj):
    return {key: value for key, value in obj.items() if key not in ("kind", "apiVersion")}


@pytest.fixture
def load(tmp_path):
    def load(content, name="dump"):
        for file, data in content.items() if isinstance(content, dict) else [("", content)]:
            path = Path(tmp_path, name, file)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(data)
        return Snapshot.load(tmp_path / name)

    return load


FORMS = {
    "cluster-info": CLUSTER_INFO,
    "PowerShell": CLUSTER_INFO.decode(errors="replace").replace("\n", "\r\n").encode("utf-16"),
    "gzip": gzip.compress(CLUSTER_INFO),
    "folder": FOLDER,
    "folder with gzip": {"a.json.gz": gzip.compress(CLUSTER_INFO), ".git/x.json": b"{"},
    "tar of macOS": tar({f"./{name}": data for name, data in (FOLDER | {"._nodes.json": b"\0\5"}).items()}),
    "Velero": gzip.compress(tar(VELERO)),
    "Velero, unpacked": VELERO,
    "xz": lzma.compress(tar(FOLDER), preset=0),
    "bzip2": bz2.compress(CLUSTER_INFO),
    "closing line": CLUSTER_INFO + b"Cluster info dumped to standard output\n",
    "internal format": "\n".join(map(json.dumps, INTERNAL_FORMAT)).encode(),
    "support bundle": {
        "cluster-resources/nodes.json": json.dumps({"metadata": {}, "items": [without_kind(NODE)]}).encode(),
        "cluster-resources/pods/services.json": json.dumps([without_kind(POD)]).encode(),
    },
}


@pytest.mark.parametrize("form", FORMS)
def test_each_form_gives_the_same_copy(load, form):
    def content(snapshot):
        return {kv.key: kv.value for kv in snapshot.contents.keys}, snapshot.contents.nodes, snapshot.notes

    assert content(load(FORMS[form])) == content(
        load(json.dumps(POD).encode() + json.dumps(NODE).encode(), "plain")
    )


def test_what_is_not_read_and_what_cluster_info_lacks_is_noted(load):
    notes = load(FOLDER | {"more.txt": b"", "rcs.json": listed("ReplicationController")}).notes
    assert notes[1].startswith("kubectl cluster-info dump leaves out these kinds: StatefulSets")
    assert notes[0].endswith("*.json or *.yaml: more.txt")
    assert not [note for note in notes if "ReplicationControllerList" in note]


def test_files_without_objects_are_skipped_with_one_note(load):
    others = {"health.json": b'[{"healthy": true}]', "text.yaml": b"fine", "version.json": b'{"major": "1"}'}
    snapshot = load(FOLDER | others | {"alerts.json": b"{ error"})
    assert snapshot.notes[:2] == (
        "Left out what is not valid JSON or YAML in these files: alerts.json",
        "Left out what is not a Kubernetes object in these files: health.json, text.yaml, version.json",
    )
    assert (len(snapshot.contents.nodes), snapshot.contents.gaps.unread) == (1, ())


def test_what_may_be_a_pod_but_cannot_be_read_is_recorded(load):
    wrong = POD | {"spec": {"priority": "high"}}
    files = {"a.json": json.dumps([NODE, wrong]).encode(), "b.json": json.dumps(without_kind(POD)).encode()}
    assert load(files).contents.gaps.unread == ("b.json", "Pod shop/web")


def test_a_value_that_troubleshoot_has_masked_is_a_string(load):
    node = b"- apiVersion: v1\n  kind: Node\n  metadata:\n    name: a\n    uid: ***HIDDEN***:80\n"
    node += b"  peers:\n    ***HIDDEN***: a\n    ***HIDDEN***: b\n"
    assert b'"***HIDDEN***:80"' in load(node).contents.keys[0].value


@pytest.mark.parametrize(
    ("files", "namespaces", "words"),
    [
        ({"rcs.json": listed("ReplicationController") * 2}, ("shop",), "without -A (--all-namespaces)"),
        ({"rcs.json": listed("ReplicationController") * 4}, (), "leaves out these kinds"),
        ({"cluster-scoped-resources/a.json": listed("Node")}, ("shop",), "must-gather leaves out"),
    ],
)
def test_a_dump_of_some_namespaces_says_so_even_after_it_was_saved(load, files, namespaces, words):
    snapshot = load(FOLDER | files)
    assert any(words in note for note in snapshot.notes)
    assert any(note.endswith("only the pods of: shop") for note in snapshot.notes) is bool(namespaces)
    gaps = load(bytes(snapshot), "saved").contents.gaps
    assert (gaps.only_namespaces, gaps.is_cluster_info) == (namespaces, "rcs.json" in files)


def test_a_dump_that_is_too_large_for_memory_gets_a_message(load, monkeypatch):
    monkeypatch.setattr(archives, "get_memory_limit_bytes", lambda: 129 << 20)
    with pytest.raises(SnapshotError, match="dump is too large for the memory of this machine"):
        load(CLUSTER_INFO + b" " * (1 << 18))


DAMAGED = {
    "dump is damaged: its end is missing": gzip.compress(tar(VELERO))[:-4],
    "dump is damaged: CRC check failed": gzip.compress(tar(VELERO))[:-8] + bytes(8),
    "dump is damaged: empty header": tar(VELERO)[:2048],
    "dump is damaged: unexpected end of data": tar(VELERO)[:1540],
    "ends within the logs for container main of pod shop/web": listed("Pod", POD) + START + LOG,
    "dump: pods.json is neither": tar(
        {"nodes.json": listed("Node", NODE), "pods.json": listed("Pod", POD)[:-9]}
    ),
    "dump is a zip archive: unpack it first": b"PK\x03\x04",
    "dump has no objects of a cluster": {"readme.md": b""},
}


@pytest.mark.parametrize("reason", DAMAGED)
def test_a_dump_that_is_not_whole_is_refused(load, reason):
    with pytest.raises(SnapshotError, match=reason):
        load(DAMAGED[reason])


def peak_memory(call):
    tracemalloc.start()
    try:
        call()
        return tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()


def test_logs_are_not_kept_in_memory(load):
    load(CLUSTER_INFO)  # imports
    data = listed("Pod", POD) + START + b"x" * (20 << 20) + END
    assert peak_memory(lambda: load(data)) < 5 << 20


@pytest.mark.long
def test_a_gzip_bomb_is_refused_early(load):
    bomb = gzip.compress(b" " * (1 << 20)) * 10_000

    def refuse():
        with pytest.raises(SnapshotError, match="more than 200 times its size"):
            load(bomb)

    assert peak_memory(refuse) < 100 << 20
