"""The service account token metrics defined upstream in pkg/serviceaccount/metrics.go."""

from kube.base.metrics import Counter, Metrics


class TokenMetrics:
    """Counts the uses of each kind of service account token."""

    def __init__(self, metrics: Metrics) -> None:
        def register_counter(name: str, help_: str) -> Counter:
            return metrics.counter(f"serviceaccount_{name}_total", help_).get_or_create_series()

        self.valid = register_counter("valid_tokens", "Uses of valid projected service account tokens.")
        self.stale = register_counter(
            "stale_tokens", "Uses of projected tokens that should have been reloaded."
        )
        self.legacy = register_counter("legacy_tokens", "Uses of tokens from Secrets.")
        self.manual = register_counter(
            "legacy_manual_token_uses", "Uses of manually created Secret-based tokens."
        )
        self.automatic = register_counter(
            "legacy_auto_token_uses", "Uses of auto-generated Secret-based tokens."
        )
        self.invalidated = register_counter(
            "invalid_legacy_auto_token_uses", "Uses of auto-generated tokens that are marked invalid."
        )
