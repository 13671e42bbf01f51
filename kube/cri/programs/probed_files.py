"""Recognizes a command that only tests whether a file exists, as many exec probes do. Does no I/O."""

import re
from collections.abc import Sequence
from typing import Final

from kube.api.types.core_v1 import PodSpec

_FILE_TEST_PATTERN: Final = re.compile(
    r"(?:[\w/]*sh -c )?(?:/[\w/]+/)?(?:cat|ls|stat|(?:test|\[) -[efr]) ((?:/\.?[\w-][\w.-]*)+)(?: \])?"
)


def find_tested_file(command: Sequence[str]) -> str | None:
    found = _FILE_TEST_PATTERN.fullmatch(" ".join(command))
    return found[1] if found else None


def list_probed_files(spec: PodSpec, container_name: str) -> list[str]:
    containers = [each for each in (*spec.init_containers, *spec.containers) if each.name == container_name]
    probes = [
        probe
        for each in containers
        for probe in (each.startup_probe, each.readiness_probe, each.liveness_probe)
    ]
    paths = [find_tested_file(each.exec.command) for each in probes if each and each.exec]
    return [each for each in paths if each]
