"""The pod failure policy (KEP-3329) and the success policy (KEP-3998)."""

from collections.abc import Iterable
from typing import Final

from msgspec import Struct

from kube.api.types.batch_v1 import (
    Job,
    PodFailurePolicyOnExitCodesRequirement,
    PodFailurePolicyRule,
    SuccessPolicyRule,
)
from kube.api.types.core_v1 import ContainerStatus, Pod
from kube.controllers.job.indexes import Indexes


class Verdict(Struct, frozen=True):
    """The result of the pod failure policy for one pod. ``action`` comes from the matching rule, if any.
    ``message`` explains why the Job fails.
    """

    action: str = ""
    message: str = ""

    @property
    def counts(self) -> bool:
        return self.action != "Ignore"


COUNTED: Final = Verdict()


def judge(job: Job, pod: Pod) -> Verdict:
    """Returns the verdict of the first pod failure policy rule that matches the pod."""
    policy = job.spec.pod_failure_policy
    if policy is None:
        return COUNTED
    for position, rule in enumerate(policy.rules):
        why = _match(rule, pod)
        if why:
            message = (
                f"{why} matching {rule.action} rule at index {position}" if rule.action == "FailJob" else ""
            )
            return Verdict(rule.action, message)
    return COUNTED


def _match(rule: PodFailurePolicyRule, pod: Pod) -> str:
    """Returns a description of how the pod matches the rule, or an empty string if it does not."""
    name = f"{pod.metadata.namespace}/{pod.metadata.name}"
    if rule.on_exit_codes is not None:
        statuses = (*pod.status.container_statuses, *pod.status.init_container_statuses)
        for status in statuses:
            code = _exit_code(status, rule.on_exit_codes)
            if code is not None:
                return f"Container {status.name} for pod {name} failed with exit code {code}"
        return ""
    for condition in pod.status.conditions:
        for pattern in rule.on_pod_conditions:
            if (condition.type, condition.status) == (pattern.type, pattern.status):
                return f"Pod {name} has condition {condition.type}"
    return ""


def _exit_code(status: ContainerStatus, wanted: PodFailurePolicyOnExitCodesRequirement) -> int | None:
    terminated = status.state.terminated
    if terminated is None or terminated.exit_code == 0:
        return None
    if wanted.container_name not in (None, status.name):
        return None
    listed = terminated.exit_code in wanted.values
    matched = listed if wanted.operator == "In" else wanted.operator == "NotIn" and not listed
    return terminated.exit_code if matched else None


def failure_message(job: Job, failed: Iterable[Pod]) -> str:
    """Returns the reason why one of these pods fails the whole Job, or an empty string."""
    if job.spec.pod_failure_policy is None:
        return ""
    return next((message for pod in failed if (message := judge(job, pod).message)), "")


def success_message(job: Job, succeeded: Indexes) -> str:
    """Returns a message that names the success policy rule that is met, or an empty string."""
    policy = job.spec.success_policy
    if policy is None or not len(succeeded):
        return ""
    for position, rule in enumerate(policy.rules):
        if _is_met(rule, succeeded, job.spec.completions or 0):
            return f"Matched rules at index {position}"
    return ""


def _is_met(rule: SuccessPolicyRule, succeeded: Indexes, completions: int) -> bool:
    count = rule.succeeded_count
    if rule.succeeded_indexes is None:
        return count is not None and len(succeeded) >= count
    wanted = Indexes.parse(rule.succeeded_indexes, completions)
    if not len(wanted):
        return False
    there = wanted.overlap(succeeded)
    return there == len(wanted) or (count is not None and there >= count)
