"""The program that Helm runs to adapt a chart's objects before it installs them."""

import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import msgspec

from kube.apimachinery import serializer
from kube.apimachinery.yaml.writer import write
from kube.base.process.interpreter import require_python
from kube.client.documents import parse_manifest_documents
from kube.sdk.chart_changes import Changes, ObjectChange, apply_changes

_NAME: Final = "kube-actors"
_PYTHON: Final = "KUBE_ACTORS_PYTHON"


def prepare(changes: Changes, folder: Path, *, is_helm_3: bool) -> tuple[list[str], dict[str, str]]:
    """Writes files into the folder, and returns Helm's flags and environment variables. Raises OSError."""
    (folder / "changes.json").write_bytes(serializer.encode(changes))
    flags = [f"--post-renderer-args={each}" for each in ("-P", "-m", __name__, folder / "changes.json")]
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


def _adapt(changes: Changes, text: str) -> Iterator[str]:
    """Yields the documents. An unchanged one keeps its text."""
    for part in re.split(r"(?m)^---(?=\s)", text):
        trees = [msgspec.json.decode(each.json) for each in parse_manifest_documents(part, [])]
        adapted = [apply_changes(changes, each) for each in trees]
        if adapted == trees:
            yield part
        else:
            yield from map(write, filter(None, adapted))


def _main() -> None:
    changes = msgspec.json.decode(Path(sys.argv[1]).read_bytes(), type=dict[str, ObjectChange])
    documents = _adapt(changes, sys.stdin.buffer.read().decode())
    # Helm refuses an empty output.
    sys.stdout.buffer.write("---\n".join(("", *documents, "")).encode())


if __name__ == "__main__":
    _main()
