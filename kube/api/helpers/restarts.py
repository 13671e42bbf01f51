"""Decides whether a container is restarted after it exits.

Source of the semantics: pkg/api/v1/pod/util.go; KEP-5307 (rules of a container), KEP-5532 (restarts of the whole pod).
"""

from typing import Final

from kube.api.types.core_v1 import Container, PodSpec

RESTART_ALL_CONTAINERS: Final = "RestartAllContainers"
"""The action of a restart rule that restarts all containers of the pod."""


def restart_action(container: Container, exit_code: int) -> str:
    """The action of the first restart rule that matches the exit code, or "" if none does."""
    for rule in container.restart_policy_rules:
        if rule.exit_codes is None:
            continue
        matches = exit_code in rule.exit_codes.values
        if matches == (rule.exit_codes.operator == "In"):
            return rule.action
    return ""


def should_restart(container: Container, spec: PodSpec, exit_code: int) -> bool:
    """Returns whether to restart the container. The container's own restart rules and policy take precedence
    over the pod's policy.
    """
    if container.restart_policy_rules and restart_action(container, exit_code):
        return True
    policy = container.restart_policy or spec.restart_policy
    return policy == "Always" or (policy == "OnFailure" and exit_code != 0)


def has_restart_all_containers_rule(spec: PodSpec) -> bool:
    """Returns whether any container has a rule that restarts all containers of the pod."""
    for container in (*spec.init_containers, *spec.containers):
        for rule in container.restart_policy_rules:
            if rule.action == RESTART_ALL_CONTAINERS:
                return True
    return False
