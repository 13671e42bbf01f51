"""The cluster's health in a size that a page can fetch every second."""

from collections import Counter
from typing import Final

from msgspec import Struct

from kube.health.ledger import Health, HealthCheck

MAX_CHECKS_PER_AREA: Final = 30


class HealthReport(Struct, frozen=True):
    status: str
    total: int
    unhealthy: int
    unchecked: int
    checks: list[HealthCheck]


def abridge_health(health: Health) -> HealthReport:
    statuses = Counter(each.status for each in health.checks)
    areas: Counter[str] = Counter()
    checks = []
    for check in health.checks:
        areas[check.area] += 1
        if areas[check.area] <= MAX_CHECKS_PER_AREA:
            checks.append(check)
    return HealthReport(
        health.status, len(health.checks), statuses["unhealthy"], statuses["not checked"], checks
    )
