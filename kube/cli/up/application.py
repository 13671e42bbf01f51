"""``kube up -f``: finds out where an application can be reached."""

import asyncio
from collections.abc import Iterator, Sequence
from typing import Any

from kube.api.types.core_v1 import Service
from kube.cli.errors import warn
from kube.cluster.cluster import Cluster
from kube.cluster.config import RUNTIMES
from kube.cluster.names import Facts
from kube.cri.programs.rules import has_rule
from kube.sdk.sources import ManifestItem


async def describe_application(cluster: Cluster, items: Sequence[ManifestItem]) -> Facts:
    """Opens a local address for each TCP port of the manifests' Services, and names the images that run nothing."""
    config, facts = cluster.config, {}
    if config.runtimes() == {RUNTIMES[0]} or config.has_automatic_runtime:
        images = {image for each in items for image in _iter_images(each.tree)}
        facts["imagesWithoutRule"] = sorted(each for each in images if not has_rule(config.image_rules, each))
        if not config.programs:
            return facts
    metadata = [each.tree["metadata"] for each in items if each.type == ("v1", "Service")]
    names = {(each.get("namespace") or "default", each["name"]) for each in metadata}
    ports = [
        (f"{each.metadata.name}.{each.metadata.namespace}".removesuffix(".default"), port.port)
        for each in await cluster.reader.list(Service)
        if (each.metadata.namespace, each.metadata.name) in names and not each.spec.external_name
        for port in each.spec.ports
        if port.protocol == "TCP"
    ]
    try:
        addresses = await asyncio.gather(*[cluster.address(*each) for each in ports])
    except (LookupError, OSError) as error:
        warn([f"the Services have no local addresses: {error}. Use kubectl port-forward"])
        return facts
    pairs = zip(ports, addresses, strict=True)
    return {**facts, "services": {"{}:{}".format(*port): "{}:{}".format(*local) for port, local in pairs}}


def _iter_images(tree: Any) -> Iterator[str]:
    if not isinstance(tree, dict):
        return
    for key in ("initContainers", "containers"):
        if isinstance(containers := tree.get(key), list):
            yield from (
                str(each["image"]) for each in containers if isinstance(each, dict) and "image" in each
            )
    for key in ("spec", "template", "jobTemplate"):
        yield from _iter_images(tree.get(key))
