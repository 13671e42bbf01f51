"""The forms in which a dump arrives. Each must give the same copy as the plain file."""

import gzip
import io
import json
import tarfile
import tracemalloc
from pathlib import Path

import pytest

from kube import Snapshot, SnapshotError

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
