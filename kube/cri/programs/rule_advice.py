"""Suggests the field of a rule that would give a failed program what its log says that it lacks."""

import os
import re
from collections.abc import Iterator

from kube.cri.interface import ContainerConfig
from kube.cri.programs.entry_points import build_base_environment
from kube.cri.programs.rules import ImageRule


def suggest_rule_fields(
    rule: ImageRule, container: ContainerConfig, log: str, *, is_isolated: bool
) -> Iterator[str]:
    """``log`` is the end of the container's log. ``is_isolated`` says whether the pod has a network of its own."""
    last_line = log.rstrip().rpartition("\n")[2]
    given = {
        "HOME",
        "PWD",
        *build_base_environment(rule, os.environ),
        *rule.environment,
        *dict(container.envs),
    }
    named = re.findall(r"\b[A-Z][A-Z0-9_]{2,}\b", last_line)
    if missing := ", ".join(
        dict.fromkeys(each for each in named if each in os.environ and each not in given)
    ):
        yield f"It does not get your shell's {missing}. To pass that on, set inheritEnvironment: [{missing}] in its rule."
    if re.search(r"\.home[/\\]", last_line):
        yield "Its home directory is empty. To give it yours, set inheritEnvironment: [HOME] in its rule."
    if "read-only file system" in last_line.lower() and set(rule.mounts) - set(rule.writable_mounts):
        yield "A rule's mounts are read-only. To write through one, list its path in writableMounts."
    if re.search(
        r"No usable temporary directory|write a readonly database", last_line
    ):  # these hide the cause
        yield "Under readOnlyRootFilesystem, it can write only to volumes. Mount one there, such as an emptyDir."
    is_refused = is_isolated and re.search(r"(?i)refused|failed to connect", log)
    if is_refused and re.search(r"localhost|127\.0\.0\.1", log) and not rule.localhost_ports:
        yield "To let it reach a server at your machine's localhost, list the port in its rule's localhostPorts."
