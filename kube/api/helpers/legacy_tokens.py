"""Constants for legacy service account token Secrets, and for the ConfigMap that records when usage tracking began."""

from typing import Final

from kube.apimachinery.time import Time, TimeError, time_from_unix_seconds, to_seconds

TYPE: Final = "kubernetes.io/service-account-token"
ACCOUNT_NAME: Final = "kubernetes.io/service-account.name"
"""The annotation on a token Secret that names its service account."""
LAST_USED: Final = "kubernetes.io/legacy-token-last-used"
INVALID_SINCE: Final = "kubernetes.io/legacy-token-invalid-since"
"""The label on a token Secret that holds the date when the token became invalid, such as 2026-12-23."""

TRACKING_NAMESPACE: Final = "kube-system"
TRACKING_CONFIG_MAP_NAME: Final = "kube-apiserver-legacy-service-account-token-tracking"
TRACKING_SINCE_KEY: Final = "since"
"""The key in the tracking ConfigMap that holds the date on which tracking began."""


def format_date(seconds: float) -> str:
    return time_from_unix_seconds(seconds)[:10]


def parse_date(day: str) -> float | None:
    """Returns the Unix time at which a date begins, or None if the string is not a date."""
    try:
        return to_seconds(Time(f"{day}T00:00:00Z"))
    except TimeError:
        return None
