"""Follows which rules in the arguments ``programs`` and ``simulation`` of a test's markers have matched."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any, Final

import msgspec

from kube.api.types.core_v1 import Node, Pod
from kube.apimachinery.errors import ApiError
from kube.base.unpatched import asyncio
from kube.cluster.config import ClusterConfig
from kube.cri.programs.rules import ImageRule, has_rule
from kube.cri.simulated.image_rules import ImageScript, find_image_pull_rule
from kube.kubelet.container import all_containers
from kube.kubelet.simulated.node_failures import NodeFailure
from kube.kubelet.simulated.pod_rules import PodRule

if TYPE_CHECKING:
    from kube.cluster.cluster import Cluster

_READ_SECONDS: Final = 5.0
_Rule = ImageRule | ImageScript | PodRule | NodeFailure


class MarkerRules:
    def __init__(self, argument: str, value: object) -> None:
        """Takes one argument of ``Cluster``. Raises whatever ``Cluster`` would."""
        settings: dict[str, Any] = {argument: value}
        config = ClusterConfig(**settings)
        rules: list[_Rule] = [*config.image_rules]
        if (script := config.script) is not None:
            # A rule without a behaviour only exempts pods from strict, so a mistake in it shows by itself.
            rules += [
                each for each in script.pods if each.containers or each.script.specified_fields_as_strings
            ]
            rules += [*script.images, *script.failures]
        self.unmatched = {_describe_rule(each): each for each in rules if not each.optional}
        """The required rules that have matched nothing so far, by a description that is equal for equal rules."""

    def observe_pod(self, pod: Pod) -> None:
        self._drop_matched(partial(_matches_pod, pod))

    def _drop_matched(self, matches: Callable[[_Rule], bool]) -> None:
        for description, rule in tuple(self.unmatched.items()):
            if matches(rule):
                self.unmatched.pop(description, None)

    async def observe_cluster(self, cluster: "Cluster") -> None:
        """Reads the nodes, and the pods that have not reached one. The test may have broken or stopped the cluster."""
        if not self.unmatched:
            return
        for name, machine in cluster.nodes.items():
            self._drop_matched(partial(_matches_node, name, machine.config.labels))
        with suppress(ApiError, RuntimeError, OSError):
            async with asyncio.timeout(_READ_SECONDS):
                for pod in await cluster.reader.list(Pod, resource_version="0"):
                    self.observe_pod(pod)
                for node in await cluster.reader.list(Node, resource_version="0"):
                    self._drop_matched(partial(_matches_node, node.metadata.name, node.metadata.labels))


def _matches_node(name: str, labels: Mapping[str, str], rule: _Rule) -> bool:
    return isinstance(rule, NodeFailure) and rule.matches_node(name, labels)


def _matches_pod(pod: Pod, rule: _Rule) -> bool:
    containers = all_containers(pod.spec)
    if isinstance(rule, ImageRule):
        return any(has_rule([rule], each.image) for each in containers)
    if isinstance(rule, ImageScript):
        return any(find_image_pull_rule([rule], each.image) for each in containers)
    if isinstance(rule, PodRule) and rule.matches_pod(pod):
        return not rule.containers or any(each.name in rule.containers for each in containers)
    return False


def _describe_rule(rule: _Rule) -> str:
    if isinstance(rule, ImageRule):
        program = rule.app or rule.address or " ".join(rule.argv) or getattr(rule.run, "__qualname__", "")
        return f"the program rule {rule.image}={program} has matched no pod"
    fields = " ".join(_format_fields(rule))
    if isinstance(rule, NodeFailure):
        return f"the simulated failure {fields} has matched no node"
    return f"the simulation rule {fields} has matched no pod"


def _format_fields(struct: msgspec.Struct) -> Iterator[str]:
    for field in msgspec.structs.fields(struct):
        value = getattr(struct, field.name)
        if value == field.default or value in ("", {}):
            continue
        if isinstance(value, msgspec.Struct):
            yield from _format_fields(value)
        else:
            yield f"{field.encode_name}={','.join(value) if isinstance(value, Mapping) else value}"
