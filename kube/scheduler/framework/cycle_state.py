"""The data that plugins pass to their later extension points in the same scheduling cycle."""

from collections.abc import Mapping
from typing import Any

from msgspec import Struct, field


class CycleState(Struct, eq=False):
    """The state that plugins share during the scheduling cycle of one pod."""

    data: dict[str, Any] = field(default_factory=dict)
    """The values that plugins have stored, under keys of their own choice."""
    skip_filter: frozenset[str] = frozenset()
    """The plugins that returned Skip from PreFilter."""
    skip_score: frozenset[str] = frozenset()
    """The plugins that returned Skip from PreScore."""
    annotations: Mapping[str, str] = field(default_factory=dict)
    """Annotations that are added to the pod when it is bound."""

    def read(self, key: str) -> Any:
        """Returns the value for a key. Raises KeyError if no plugin has written it."""
        return self.data[key]

    def write(self, key: str, value: Any) -> None:
        """Stores a value for the rest of the cycle."""
        self.data[key] = value
