"""The program that Helm runs to adapt a chart's objects before it installs them."""

import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

import msgspec

from kube.apimachinery import serializer
from kube.apimachinery.yaml.writer import write
from kube.base.process.interpreter import require_python
from kube.client.documents import parse_manifest_documents
from kube.sdk.chart_changes import Changes, ObjectChange, apply_changes

_NAME: Final = "kube-actors"
_CHANGES: Final = "changes.json"
_LEFT_OUT: Final = "left-out.jsonl"
_PYTHON: Final = "KUBE_ACTORS_PYTHON"


def prepare(changes: Changes, folder: Path, *, is_helm_3: bool) -> tuple[list[str], dict[str, str]]:
    """Writes files into the folder, and returns Helm's flags and environment variables. Raises OSError."""
    (folder / _CHANGES).write_bytes(serializer.encode(changes))
    (folder / _LEFT_OUT).write_bytes(b"")
    flags = [f"--post-renderer-args={each}" for each in ("-P", "-m", __name__, folder)]
    if is_helm_3:
        return [f"--post-renderer={require_python()}", *flags], {}
    # Helm 4 runs only plugins. It splits their command at spaces before it expands variables.
    plugin = {
        "apiVersion": "v1",
        "type": "postrenderer/v1",
        "name": _NAME,
        "version": "1.0.0",
        "runtime": "subprocess",
        "runtimeConfig": {"platformCommand": [{"command": f"${_PYTHON}"}]},
    }
    (folder / _NAME).mkdir(exist_ok=True)
    (folder / _NAME / "plugin.yaml").write_bytes(serializer.encode(plugin))
    return [f"--post-renderer={_NAME}", *flags], {"HELM_PLUGINS": str(folder), _PYTHON: require_python()}


def read_left_out(folder: Path) -> dict[str, Any]:
    """Helm may run the program several times."""
    parts = msgspec.json.Decoder().decode_lines((folder / _LEFT_OUT).read_bytes())
    return {key: tree for part in parts for key, tree in part.items()}


def _adapt(changes: Changes, text: str, left_out: dict[str, Any]) -> Iterator[str]:
    """Yields the documents. An unchanged one keeps its text."""
    for part in re.split(r"(?m)^---(?=\s)", text):
        trees = [msgspec.json.decode(each.json) for each in parse_manifest_documents(part, [])]
        adapted = [apply_changes(changes, each, left_out) for each in trees]
        if adapted == trees:
            yield part
        else:
            yield from map(write, filter(None, adapted))


def _main() -> None:
    folder, left_out = Path(sys.argv[1]), dict[str, Any]()
    changes = msgspec.json.decode((folder / _CHANGES).read_bytes(), type=dict[str, ObjectChange])
    documents = list(_adapt(changes, sys.stdin.buffer.read().decode(), left_out))
    with (folder / _LEFT_OUT).open("ab") as file:
        file.write(serializer.encode(left_out) + b"\n")
    # Helm refuses an empty output.
    sys.stdout.buffer.write("---\n".join(("", *documents, "")).encode())


if __name__ == "__main__":
    _main()
