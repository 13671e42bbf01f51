"""What runs in threads beside the event loop, and what it may touch."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import kube

SOURCE = Path(kube.__file__).parent
OFFLOADED = ("api", "apimachinery", "apiserver", "cel", "controllers", "dashboard", "scheduler", "why")
"""The packages whose code ``offload`` runs."""
PREPARES_TYPES = {"decode", "convert", "Decoder"}
STARTS_THREADS = {
    "to_thread",
    "run_in_thread",
    "compute_in_thread",
    "run_in_executor",
    "Thread",
    "ThreadPoolExecutor",
}
OWN_THREADS = {
    "apiserver/aggregator/documents.py": "converts an extension server's OpenAPI document",
    "apiserver/endpoints/body.py": "parses long YAML",
    "apiserver/endpoints/openapi.py": "generates the OpenAPI documents",
    "apiserver/webhook/tls.py": "reads the host's certificates",
}
"""The exceptions. Their work is always long, so they don't try it on the loop first."""


def calls(pattern: str) -> Iterator[tuple[str, ast.Call]]:
    """The calls inside the functions of the modules that have the pattern. Other calls run only once, on import."""
    for package in OFFLOADED:
        for path in sorted((SOURCE / package).rglob("*.py")):
            if not re.search(pattern, text := path.read_text(encoding="utf-8")):
                continue
            nodes = ast.walk(ast.parse(text))
            functions = [
                node
                for node in nodes
                if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.Lambda)
            ]
            for call in {node for each in functions for node in ast.walk(each) if isinstance(node, ast.Call)}:
                yield path.relative_to(SOURCE).as_posix(), call


def type_given_to_msgspec(call: ast.Call) -> str | None:
    parts = ast.unparse(call.func).split(".")
    if parts[0] != "msgspec" or parts[-1] not in PREPARES_TYPES:
        return None
    position = {"Decoder": call.args[:1], "convert": call.args[1:2]}.get(parts[-1], [])
    given = [*position, *(each.value for each in call.keywords if each.arg == "type")]
    return ast.unparse(given[0]) if given else None


def test_msgspec_prepares_no_type_while_a_thread_may_use_it() -> None:
    """It fills the table of a Struct's fields at the first use, and a second thread would crash at an empty one."""
    unprepared = [
        f"{module}:{call.lineno} needs serializer.ensure_decoder({kind})"
        for module, call in calls(r"msgspec\.(\w+\.)?(decode|convert|Decoder)")
        if (kind := type_given_to_msgspec(call)) not in (None, "dict[str, Any]")
        and "ensure_decoder(" not in kind
        and not module.startswith("apiserver/authentication/")  # its own types, and only on the loop
    ]
    assert unprepared == []


def test_the_control_plane_computes_in_threads_only_through_offload() -> None:
    found = {
        module
        for module, call in calls("|".join(STARTS_THREADS))
        if ast.unparse(call.func).rpartition(".")[2] in STARTS_THREADS
    }
    assert found == set(OWN_THREADS)
