"""Any input to the readers of dumps gives a snapshot or a SnapshotError."""

import gzip
import json
import lzma
import random
from collections import Counter
from pathlib import Path
from typing import Any

import pytest

from kube import Snapshot, SnapshotError
from kube.scenarios.inputs.origin import SourceCluster
from kube.sdk import sources
from tests.snapshots.test_archives import CLUSTER_INFO, FOLDER, INTERNAL_FORMAT, tar

EXAMPLE = Path(__file__).parents[2] / "examples" / "cluster-dump.yaml"
ODD_VALUES: list[Any] = [
    *(None, True, -1, 0, 2**63, 1e308, "", " ", "/", "a" * 300, "\0", "é", "***HIDDEN***", "-1", "1e999"),
    *("List", "PodList", "Node", "v1", "0001-01-01T00:00:00Z", "9999-12-31T23:59:59Z", "::/0", "0.0.0.0/0"),
    *([], [None], [[]], [{}], {}, {"items": 1}, {"uid": 1, "name": []}),
]


def load(path: Path, data: bytes) -> str:
    path.write_bytes(data)
    try:
        origin = SourceCluster.from_snapshot(Snapshot.load(path))
    except SnapshotError as error:
        message = str(error)
    else:
        return "result" if origin.time < float("inf") else "no time"
    assert path.name in message
    return "message"


def find_places(tree: Any) -> list[tuple[Any, Any]]:
    """Returns (container, key) for every value in the tree."""
    keys = tree if isinstance(tree, dict) else range(len(tree)) if isinstance(tree, list) else ()
    return [place for key in keys for place in ((tree, key), *find_places(tree[key]))]


def fuzz_values(path: Path, seed: int, rounds: int) -> Counter[str]:
    text = EXAMPLE.read_text().replace("\napiVersion: v1\n", "\n---\napiVersion: v1\n")
    items = [item.tree for item in sources.read_objects(text)]
    whole = json.dumps({"apiVersion": "v1", "kind": "List", "items": [*items, *INTERNAL_FORMAT]})
    rng, outcomes = random.Random(seed), Counter[str]()
    for _ in range(rounds):
        tree = json.loads(whole)
        for container, key in rng.sample(find_places(tree), rng.choice((20, 100, 400))):
            if isinstance(container, dict) and rng.random() < 0.4:
                del container[key]
            else:  # mostly keep the type, or the object would only be left out
                alike = [each for each in ODD_VALUES if type(each) is type(container[key])]
                container[key] = rng.choice(alike if alike and rng.random() < 0.9 else ODD_VALUES)
        outcomes[load(path, json.dumps(tree).encode())] += 1
    return outcomes


def fuzz_bytes(path: Path, seed: int, rounds: int) -> Counter[str]:
    packed, lines = tar(FOLDER), EXAMPLE.read_bytes().splitlines(keepends=True)
    forms = [CLUSTER_INFO, CLUSTER_INFO.decode(errors="replace").encode("utf-16"), b"".join(lines[:80])]
    forms += [packed, packed[:2048], gzip.compress(packed, mtime=0), lzma.compress(packed, preset=0)]
    forms += [json.dumps(INTERNAL_FORMAT).encode(), b"[" * 5000, b"BZh91AY&SY" + bytes(40)]
    rng, outcomes = random.Random(seed), Counter[str]()
    for _ in range(rounds):
        data = bytearray(rng.choice(forms))
        for _ in range(rng.choice((1, 1, 2, 8))):
            at = rng.randrange(len(data) + 1)
            inserted = rng.choice((rng.randbytes(1), b"", b"\n---\n", b"&a [*a]", b"\\ud800", b"{", b'"'))
            data[at : at + rng.choice((0, 1, 1, 30))] = inserted
        outcomes[load(path, bytes(data))] += 1
    return outcomes


@pytest.mark.long
def test_a_dump_with_odd_values_gives_a_snapshot_or_a_message(tmp_path: Path) -> None:
    assert fuzz_values(tmp_path / "dump", 1, 100)["result"] > 50


@pytest.mark.long
def test_a_dump_with_damaged_bytes_gives_a_snapshot_or_a_message(tmp_path: Path) -> None:
    assert fuzz_bytes(tmp_path / "dump", 1, 600).keys() == {"result", "message"}
