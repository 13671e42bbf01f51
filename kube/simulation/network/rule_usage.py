"""Tracks which image rules a run has used, because a pod is ready even if its code never ran."""

from collections.abc import Mapping
from typing import NamedTuple

from kube.cri.programs.rules import ImageRule, has_rule


class ImportAttempt(NamedTuple):
    application: tuple[str, str]
    """The directory and the ``module:name``."""
    variables: Mapping[str, str]
    error: BaseException | None


class RuleUsage:
    def __init__(self) -> None:
        self.rules: list[ImageRule] = []
        self.images: set[str] = set()
        """The images of all pods, including deleted ones."""
        self.imported: set[str] = set()
        """The image patterns of the ``module:name`` rules that a container has begun to import."""
        self.attempts: list[ImportAttempt] = []
        self.functions: list[object] = []
        """The coroutine function of each container that was started with one."""

    def has_pending_imports(self) -> bool:
        return any(
            rule.app and rule.image not in self.imported and self._is_used(rule) for rule in self.rules
        )

    def describe_unused_rules(self) -> list[str]:
        """An unused rule suggests a typo only if some image had no rule."""
        simulated = ", ".join(sorted(image for image in self.images if not has_rule(self.rules, image)))
        return [
            f'the rule for "{rule.image}" matched no image, and these images ran no code: {simulated}. '
            "Correct the rule, or pass require_programs=True to make such pods fail."
            for rule in self.rules
            if simulated and not self._is_used(rule)
        ]

    def _is_used(self, rule: ImageRule) -> bool:
        return any(has_rule([rule], image) for image in self.images)
