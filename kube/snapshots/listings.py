"""Finds the objects in one file of a dump, whichever tool wrote it. This module does no I/O."""

import re
from collections.abc import Iterator, Mapping
from functools import cache
from typing import Any, Final

from msgspec import inspect

from kube.apimachinery import serializer
from kube.base import text as texts
from kube.client.documents import parse_manifest_documents
from kube.snapshots.inventory import DumpInventory
from kube.snapshots.marks import LISTED_KINDS

EXAMPLE_DUMP_COMMAND: Final = "kubectl get -A -o yaml all,nodes"
KINDS_THAT_PLACE_PODS: Final = frozenset(
    (
        *(
            "Node",
            "Pod",
            "DaemonSet",
            "Deployment",
            "Job",
            "ReplicaSet",
            "ReplicationController",
            "StatefulSet",
        ),
        *("LimitRange", "PersistentVolume", "PersistentVolumeClaim", "PodDisruptionBudget", "ResourceQuota"),
    )
)
_END_OF_LIST: Final = re.compile(
    r"^kind: List[ \t]*\n((?:metadata:.*\n)(?: .*\n)*)(?=apiVersion:)", re.MULTILINE
)
"""Matches the boundary between outputs appended with ``kubectl get >> FILE``, where kubectl writes no separator."""
_CLOSING_LINE: Final = re.compile(r"^Cluster info dumped to .*", re.MULTILINE)
_REDACTED_VALUE: Final = re.compile(
    r"^( *(?:- )*(?:[\w./-]+: )?)(\*\*\*HIDDEN\*\*\*[^'\n]*?)(?=: |:?$)", re.MULTILINE
)
"""Matches a key or value that Troubleshoot has masked without quotes, which YAML would read as an alias."""
_SIGN_OF_PODS: Final = re.compile(
    rb'^ *(?:- )?"?(?:nodeName|NodeName|containers|allocatable|Allocatable)"?:|kind"?: *"?(?:%s)(?:List)?\b'
    % "|".join(sorted(KINDS_THAT_PLACE_PODS)).encode(),
    re.MULTILINE,
)
"""A damaged file with a match makes the dump unusable. Other damaged files are skipped."""
_SELF_LINK: Final = re.compile(
    r"/apis?/(?P<version>(?:[^/]+/)?v\d[^/]*)/(?:namespaces/[^/]+/)?(?P<resource>[^/]+)"
)
_RESOURCE_IN_PATH: Final = re.compile(r"(?:cluster-resources/([a-z-]+)[/.]|([a-z-]+)\.[.a-z]+$)")
"""Matches the resource in the file names of a Troubleshoot support bundle and of ``kubectl cluster-info dump``."""
_MAX_LIST_DEPTH: Final = 8

Tree = Mapping[str, Any]


class ListingReader:
    """Collects the objects of a dump's files in ``objects``, each with its apiVersion and kind. What it can't
    use gets a note in the inventory.
    """

    def __init__(self, inventory: DumpInventory) -> None:
        self._inventory = inventory
        self.objects: list[Tree] = []
        self.listed_kinds: dict[str, object] = {}
        self.controller_lists = 0
        """The number of ReplicationController lists. ``kubectl cluster-info dump`` writes one for each namespace."""

    def read(self, data: bytes, name: str, *, label: str) -> None:
        """Raises ValueError for a file that seems to have nodes or workloads, but is damaged. ``name`` is the file's
        whole path, and ``label`` is its path in the dump, unless the file is the whole dump.
        """
        try:
            text = _CLOSING_LINE.sub("", texts.decode_and_normalize_text(data))
            is_masked = "***HIDDEN***" in text
            text = _REDACTED_VALUE.sub(r"\1'\2'", text) if is_masked else text
            # Insert the missing separators, and keep the line numbers.
            text = _END_OF_LIST.sub(lambda end: "kind: List" + "\n" * end[1].count("\n") + "---\n", text)
            for document in parse_manifest_documents(
                text, [] if is_masked else None
            ):  # masked keys may repeat
                self.objects += self._iter_objects(serializer.decode_json_tree(document.json).object, label)
        except (ValueError, serializer.DecodeError) as error:
            if label == name or _SIGN_OF_PODS.search(data):
                raise ValueError(
                    f"{name} is neither a snapshot nor the whole output of {EXAMPLE_DUMP_COMMAND}: {error}"
                ) from None
            self._inventory.add_file_note("Left out what is not valid JSON or YAML in these files", label)

    def _note_other_content(self, name: str) -> None:
        self._inventory.add_file_note("Left out what is not a Kubernetes object in these files", name)

    def _iter_objects(
        self, tree: Any, name: str, inherited: Tree | None = None, depth: int = 0
    ) -> Iterator[Tree]:
        """Yields an object, or the items of a list. ``inherited`` has the apiVersion and kind of a list's items."""
        items = tree
        if isinstance(tree, Mapping):
            if not _is_list(tree):
                yield from self._identify_object(tree, name, inherited)
                return
            if isinstance(listed := tree.get(LISTED_KINDS), Mapping):
                self.listed_kinds.update(listed)
            items, inherited = tree.get("items", tree.get("Items")) or [], self._find_item_type(tree, name)
            self.controller_lists += inherited is not None and inherited["kind"] == "ReplicationController"
        if not isinstance(items, list) or depth > _MAX_LIST_DEPTH:
            self._note_other_content(name)
            return
        for item in items:
            yield from self._iter_objects(item, name, inherited, depth + 1)

    def _identify_object(self, tree: Tree, name: str, inherited: Tree | None) -> Iterator[Tree]:
        metadata = tree.get("metadata", tree)
        has_uid = isinstance(metadata, Mapping) and "uid" in metadata and "name" in metadata
        if has_uid and not _has_type(tree):
            inherited = inherited or self._guess_type(metadata.get("selfLink"), name)
        typed = tree if _has_type(tree) else {**tree, **(inherited or {})}
        if not _has_type(typed):
            if has_uid:
                self._inventory.add_file_note("Left out the objects of unknown kind in these files", name)
                self._inventory.unread[name] = None
            else:
                self._note_other_content(name)
        elif has_uid and metadata is tree:
            table = self._inventory.table
            resource = next(filter(table.is_builtin, table.resolve(typed["kind"].lower())), None)
            schema = None if resource is None else _get_schema(resource.objects.type)
            yield {
                **_from_internal_format(tree, schema),
                "apiVersion": typed["apiVersion"],
                "kind": typed["kind"],
            }
        else:
            yield typed

    def _find_item_type(self, tree: Tree, name: str) -> Tree | None:
        if _has_type(tree):
            kind = tree["kind"].removesuffix("List")
            return {"apiVersion": tree["apiVersion"], "kind": kind} if kind else None
        if "metadata" not in tree and "apiVersion" in tree:  # in YAML, a list's kind and metadata come last
            raise ValueError("its list of objects ends before its kind")
        metadata = tree.get("metadata", tree)
        return self._guess_type(metadata.get("selfLink") if isinstance(metadata, Mapping) else None, name)

    def _guess_type(self, self_link: object, name: str) -> Tree | None:
        """Finds the apiVersion and kind that old releases of kubectl and support tools leave out."""
        link, path = _SELF_LINK.match(str(self_link)), _RESOURCE_IN_PATH.search(name.replace("\\", "/"))
        plural = link["resource"] if link else (path[1] or path[2]).replace("-", "") if path else ""
        table = self._inventory.table
        for resource in (*table.resolve(plural), *table.resolve(plural.removesuffix("s"))):
            return {"apiVersion": link["version"] if link else resource.api_version, "kind": resource.kind}
        return None


def _has_type(tree: Tree) -> bool:
    return all(isinstance(tree.get(key), str) and tree[key] for key in ("apiVersion", "kind"))


def _is_list(tree: Tree) -> bool:
    kind = tree.get("kind")
    return ("items" in tree or "Items" in tree) and (not kind or str(kind).endswith("List"))


@cache
def _get_schema(kind: type[Any]) -> inspect.Type:
    return inspect.type_info(serializer.ensure_decoder(kind))


def _from_internal_format(tree: Any, schema: inspect.Type | None) -> Any:
    """Converts the API server's internal types, which ``kubectl cluster-info dump`` wrote until about 1.11.
    They have the field names of Go, and their metadata is inline.
    """
    if isinstance(schema, inspect.UnionType):
        schema = next((each for each in schema.types if not isinstance(each, inspect.NoneType)), None)
    if isinstance(tree, list) and isinstance(schema, inspect.CollectionType):
        return [_from_internal_format(each, schema.item_type) for each in tree]
    if not isinstance(tree, Mapping) or not isinstance(schema, inspect.StructType):
        return tree
    given = {"metadata": tree} | {
        key.lower(): value for key, value in tree.items() if value not in (None, "")
    }
    if isinstance(
        context := given.get("securitycontext"), Mapping
    ):  # it has the pod's hostNetwork and the like
        given = {key.lower(): value for key, value in context.items() if key.startswith("Host")} | given
    return {
        field.encode_name: _from_internal_format(given[key], field.type)
        for field in schema.fields
        if (key := field.encode_name.lower()) in given
    }
