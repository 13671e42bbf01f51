"""Finds the objects that an operator has created, and that nothing will delete."""

from collections import Counter
from collections.abc import Collection

from kube.bench.http.connection import ApiEndpoint
from kube.bench.inputs.sources import get_map
from kube.bench.running.discovery import DiscoveredResource
from kube.bench.running.request_counts import AuditedRequest


def count_abandoned(endpoint: ApiEndpoint, creates: Collection[AuditedRequest]) -> Counter[str]:
    """Counts by resource. An object with an owner does not count, because the garbage collector deletes it."""
    names: dict[tuple[str, str, str], set[str]] = {}
    for each in creates:
        if "/" not in each.resource and each.resource != "events":
            names.setdefault((each.api_version, each.resource, each.namespace), set()).add(each.name)
    found: Counter[str] = Counter()
    for (api_version, resource, namespace), created in names.items():
        is_namespaced = bool(namespace) and resource != "namespaces"
        path = DiscoveredResource(api_version, resource, is_namespaced).build_path(namespace)
        for item in get_map(endpoint.call("GET", path, allowed=404)).get("items", ()):
            metadata = item["metadata"]
            # The request for a generated name has no name.
            is_created = metadata["name"] in created or ("" in created and "generateName" in metadata)
            if is_created and not (metadata.get("ownerReferences") or metadata.get("deletionTimestamp")):
                found[resource] += 1
    return found
