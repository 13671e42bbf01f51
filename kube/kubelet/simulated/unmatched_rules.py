"""Follows which program rules and simulation rules have matched a pod or a node. A misspelt one matches nothing."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial

import msgspec

from kube.api.types.core_v1 import Pod
from kube.cri.programs.rules import ImageRule, has_rule
from kube.cri.simulated.image_rules import ImageScript, find_image_pull_rule
from kube.kubelet.container import all_containers
from kube.kubelet.simulated.node_failures import NodeFailure
from kube.kubelet.simulated.pod_rules import PodRule

_Rule = ImageRule | ImageScript | PodRule | NodeFailure


class UnmatchedRules:
    def __init__(self, rules: Iterable[_Rule]) -> None:
        self.unmatched = {_describe_rule(each): each for each in rules if _is_required(each)}
        """The required rules that have matched nothing so far, by a description that is equal for equal rules."""

    def observe_pod(self, pod: Pod) -> None:
        self._drop_matched(partial(_matches_pod, pod))

    def observe_node(self, name: str, labels: Mapping[str, str]) -> None:
        self._drop_matched(partial(_matches_node, name, labels))

    def _drop_matched(self, matches: Callable[[_Rule], bool]) -> None:
        for description, rule in tuple(self.unmatched.items()):
            if matches(rule):
                self.unmatched.pop(description, None)


def _is_required(rule: _Rule) -> bool:
    # A rule without a behaviour only exempts pods from strict, so a mistake in it shows by itself.
    if isinstance(rule, PodRule) and not (rule.containers or rule.script.specified_fields_as_strings):
        return False
    return not rule.optional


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
