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
from kube.controllers.job.indexes import IndexSet


class FailurePolicyResult(Struct, frozen=True):
    """The result of the pod failure policy for one pod. ``action`` comes from the matching rule, if any.
    ``message`` explains why the Job fails.
    """

    action: str = ""
    message: str = ""

    @property
    def counts_as_failure(self) -> bool:
        return self.action != "Ignore"


NO_RULE_MATCHED: Final = FailurePolicyResult()


def match_pod_failure_policy(job: Job, pod: Pod) -> FailurePolicyResult:
    """Returns the verdict of the first pod failure policy rule that matches the pod."""
    policy = job.spec.pod_failure_policy
    if policy is None:
        return NO_RULE_MATCHED
    for position, rule in enumerate(policy.rules):
        why = _describe_rule_match(rule, pod)
        if why:
            message = (
                f"{why} matching {rule.action} rule at index {position}" if rule.action == "FailJob" else ""
            )
            return FailurePolicyResult(rule.action, message)
    return NO_RULE_MATCHED


def _describe_rule_match(rule: PodFailurePolicyRule, pod: Pod) -> str:
    """Returns a description of how the pod matches the rule, or an empty string if it does not."""
    name = f"{pod.metadata.namespace}/{pod.metadata.name}"
    if rule.on_exit_codes is not None:
        statuses = (*pod.status.container_statuses, *pod.status.init_container_statuses)
        for status in statuses:
            code = _matching_exit_code(status, rule.on_exit_codes)
            if code is not None:
                return f"Container {status.name} for pod {name} failed with exit code {code}"
        return ""
    for condition in pod.status.conditions:
        for pattern in rule.on_pod_conditions:
            if (condition.type, condition.status) == (pattern.type, pattern.status):
                return f"Pod {name} has condition {condition.type}"
    return ""


def _matching_exit_code(
    status: ContainerStatus, wanted: PodFailurePolicyOnExitCodesRequirement
) -> int | None:
    terminated = status.state.terminated
    if terminated is None or terminated.exit_code == 0:
        return None
    if wanted.container_name not in (None, status.name):
        return None
    listed = terminated.exit_code in wanted.values
    matched = listed if wanted.operator == "In" else wanted.operator == "NotIn" and not listed
    return terminated.exit_code if matched else None


def get_job_failure_message(job: Job, failed: Iterable[Pod]) -> str:
    """Returns the reason why one of these pods fails the whole Job, or an empty string."""
    if job.spec.pod_failure_policy is None:
        return ""
    return next((message for pod in failed if (message := match_pod_failure_policy(job, pod).message)), "")


def match_success_policy(job: Job, succeeded: IndexSet) -> str:
    """Returns a message that names the success policy rule that is met, or an empty string."""
    policy = job.spec.success_policy
    if policy is None or not len(succeeded):
        return ""
    for position, rule in enumerate(policy.rules):
        if _is_success_rule_met(rule, succeeded, job.spec.completions or 0):
            return f"Matched rules at index {position}"
    return ""


def _is_success_rule_met(rule: SuccessPolicyRule, succeeded: IndexSet, completions: int) -> bool:
    count = rule.succeeded_count
    if rule.succeeded_indexes is None:
        return count is not None and len(succeeded) >= count
    wanted = IndexSet.parse(rule.succeeded_indexes, completions)
    if not len(wanted):
        return False
    there = wanted.count_common(succeeded)
    return there == len(wanted) or (count is not None and there >= count)
