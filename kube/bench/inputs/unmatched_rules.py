"""Finds the simulation rules of a workload file that apply to no pod. Does no I/O."""

from collections.abc import Iterable

from kube.api.types.core_v1 import Pod
from kube.bench.reporting.results import Check
from kube.cri.simulated.image_rules import ImageScript, find_image_pull_rule
from kube.kubelet.container import all_containers
from kube.kubelet.simulated.cluster_script import ClusterScript
from kube.kubelet.simulated.pod_rules import PodRule


class UnmatchedWorkloadRules:
    def __init__(self, script: ClusterScript) -> None:
        self.rules: dict[str, PodRule | ImageScript] = {
            f"{field}[{index}]": rule
            for field in ("pods", "images")
            for index, rule in enumerate(getattr(script, field))
            if not rule.optional
        }

    def observe(self, pods: Iterable[Pod]) -> None:
        for pod in pods:
            self.rules = {place: rule for place, rule in self.rules.items() if not _matches(rule, pod)}

    def build_checks(self) -> dict[str, Check]:
        why = "has matched no pod, so the figures lack its effect. Correct it, or give it optional: true"
        return {place: Check("not checked", f"the simulation rule {place} {why}") for place in self.rules}


def _matches(rule: PodRule | ImageScript, pod: Pod) -> bool:
    containers = all_containers(pod.spec)
    if isinstance(rule, ImageScript):
        return any(find_image_pull_rule([rule], each.image) for each in containers)
    return rule.matches_pod(pod) and (
        not rule.containers or any(each.name in rule.containers for each in containers)
    )
