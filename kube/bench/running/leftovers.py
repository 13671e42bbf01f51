"""Finds the objects of other runs. It only reads, because such a run may still be in progress."""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from urllib.parse import quote

from kube.api.resources import build_builtin_resource_table
from kube.bench.http.connection import ApiEndpoint, RefusedError
from kube.bench.http.target import NAMESPACES, RUN_LABEL
from kube.bench.inputs.sources import Tree
from kube.bench.running.discovery import DiscoveredResource


def describe_leftovers(
    endpoint: ApiEndpoint, namespace: str | None, used: Iterable[DiscoveredResource], kubectl: str
) -> Iterator[str]:
    """Yields a sentence for each run. Searches the built-in resources, and those in ``used``.

    ``namespace`` is the one that this run shares with others, and ``kubectl`` the start of each command.
    """
    builtin = [
        DiscoveredResource(each.api_version, each.plural, each.namespaced)
        for each in build_builtin_resource_table().list_storage_version_resources()
        if each.kind != "Event"
    ]
    resources = {*builtin, *used}
    shared = {each["namespace"] for each in _list_labeled(endpoint, "/api/v1/pods")}
    shared -= {each["name"] for each in _list_labeled(endpoint, NAMESPACES)}
    commands: dict[str, list[str]] = defaultdict(list)
    for scope in sorted({"", namespace or "", *shared}):
        kinds: dict[str, set[str]] = defaultdict(set)
        for resource in resources:
            if resource.is_namespaced == bool(scope):
                group = resource.version.rpartition("/")[0]
                for each in _list_labeled(endpoint, resource.build_path(scope)):
                    if "deletionTimestamp" not in each:
                        kinds[each["labels"][RUN_LABEL]].add(f"{resource.plural}.{group}".rstrip("."))
        for run, names in kinds.items():
            place = f" -n {scope}" if scope else ""
            commands[run].append(f"{kubectl} delete {','.join(sorted(names))}{place} -l {RUN_LABEL}={run}")
    for run, lines in sorted(commands.items()):
        yield (
            f"The cluster has objects of the run {run}, which can slow down this one. "
            f"Unless it is still in progress, remove them with: {'; '.join(lines)}"
        )


def _list_labeled(endpoint: ApiEndpoint, path: str) -> list[Tree]:
    """Returns the metadata of the objects of any run, as far as the user may list them."""
    try:
        listed = endpoint.call("GET", f"{path}?labelSelector={quote(RUN_LABEL)}")
    except RefusedError as error:
        if error.status not in (403, 404):
            raise
        return []
    return [each["metadata"] for each in listed["items"]]
