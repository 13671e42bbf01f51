"""The data that plugins pass to their later extension points in the same scheduling cycle."""

from collections.abc import Mapping
from typing import Any

from msgspec import Struct, field


class CycleState(Struct, eq=False):
    """The state of one scheduling cycle. Plugins choose their own keys in ``data``. ``skip_filter`` and
    ``skip_score`` name the plugins that returned Skip.
    """

    data: dict[str, Any] = field(default_factory=dict)
    skip_filter: frozenset[str] = frozenset()
    skip_score: frozenset[str] = frozenset()
    annotations: Mapping[str, str] = field(default_factory=dict)
    """Annotations that are added to the pod when it is bound."""

    def read(self, key: str) -> Any:
        """Returns the value for a key. Raises KeyError if no plugin has written it."""
        return self.data[key]

    def write(self, key: str, value: Any) -> None:
        self.data[key] = value
