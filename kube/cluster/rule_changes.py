"""Decides how a running cluster's image rules change, and whether its nodes can honour a new one."""

from collections.abc import Collection, Sequence

from kube.base.clock import LoopClock
from kube.cluster.config import RUNTIMES, ClusterConfig
from kube.cri.programs.isolation import WITHOUT_ISOLATION, needs_container
from kube.cri.programs.references import RUNTIME as PROCESS
from kube.cri.programs.rule_syntax import build_rules
from kube.cri.programs.rules import ImageRule, sort_by_specificity


def build_rule(image: str, program: object) -> ImageRule:
    """Raises TypeError or ValueError."""
    if not isinstance(program, ImageRule):
        return build_rules({image: program})[0]
    if program.image != image:
        raise ValueError(f"the rule is for {program.image}, not for {image}")
    return program


def insert_rule(rules: Sequence[ImageRule], new: ImageRule) -> tuple[ImageRule, ...]:
    """The rule replaces the one for the same pattern, or else precedes the first that is less specific."""
    if any(each.image == new.image for each in rules):
        return tuple(new if each.image == new.image else each for each in rules)
    for index, each in enumerate(rules):
        if sort_by_specificity((each.image, new.image))[0] == new.image:
            return (*rules[:index], new, *rules[index:])
    return (*rules, new)


def remove_rule(rules: Sequence[ImageRule], image: str) -> tuple[ImageRule, ...]:
    """Raises KeyError."""
    kept = tuple(each for each in rules if each.image != image)
    if len(kept) == len(rules):
        known = ", ".join(each.image for each in rules) or "no image"
        raise KeyError(f"there is no rule for {image!r}: the cluster has rules for {known}")
    return kept


def explain_refusal(config: ClusterConfig, rule: ImageRule, runtimes: Collection[str]) -> str:
    """Returns why nodes with these ``runtimes`` can't run the rule's program, or an empty string. Reads the
    program's file.
    """
    if isinstance(config.clock, LoopClock):
        if rule.host_image or (rule.is_process and not rule.app):
            return "a cluster in virtual time has no processes: use a coroutine function or MODULE:NAME"
        return ""
    if PROCESS in runtimes:
        return ""
    if RUNTIMES[0] in runtimes:
        if config.runtime is None and needs_container(rule):
            return (
                "it needs containers, and this cluster's nodes are simulated. "
                f'Start the cluster with runtime="process". Alternatively, {WITHOUT_ISOLATION}'
            )
        return ""
    if rule.host_image and "oci" in runtimes:
        return ""
    return (
        f"nodes with the runtime {min(runtimes)} would pull the image instead. "
        'Start the cluster with runtime="process"'
    )
