"""Finds the object that a request has created, if its response with the UID was lost.

The name alone proves nothing: the request may never have arrived, and someone else may have taken the name since. So
the object must also have the request's field manager and content. A marker in each object would be certain, but tests
would then see other objects than on a cluster of their own.
"""

import base64
import math
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any, Final

from kube.existing.objects import Item

_MAX_PREFIX_LENGTH: Final = 58
"""Kubernetes cuts a longer ``generateName``."""
_SENT_METADATA: Final = ("annotations", "finalizers", "generateName", "labels", "ownerReferences")


@dataclass(eq=False)
class Creation:
    """A request that may create an object."""

    sent: Item
    manager: str
    known: frozenset[str] = frozenset()
    """The UIDs of the objects with such a name that existed before the request."""
    may_update: bool = False
    """An apply changes the object instead, if someone else has created it just before."""
    open_until: float = math.inf
    """Until then, the server may still carry out the request."""

    @property
    def has_failed(self) -> bool:
        """False while the request is under way."""
        return self.open_until < math.inf

    def identify(self, objects: Iterable[Item]) -> tuple[Item | None, list[Item]]:
        """Returns the created object, or else the objects of which that is neither proved nor ruled out."""
        named = [each for each in objects if each.uid not in self.known and self._has_name(each)]
        # An object without fields has no manager, and a forced apply can take all fields from one.
        possible = [
            each
            for each in named
            if self.manager in each.managers or self._has_content(each) or not each.managers
        ]
        likely = [each for each in possible if self._has_content(each) and self._is_first_manager(each)]
        if len(likely) == 1:
            return likely[0], []
        return None, possible

    def _is_first_manager(self, item: Item) -> bool:
        entries = item.metadata.get("managedFields") or ()
        if self.may_update:
            return all(each.get("manager") == self.manager or each.get("subresource") for each in entries)
        return self.manager in item.managers or not entries

    def _has_name(self, item: Item) -> bool:
        if self.sent.name:
            return item.name == self.sent.name
        prefix = self.sent.metadata["generateName"]
        return item.metadata.get("generateName") == prefix and item.name.startswith(
            prefix[:_MAX_PREFIX_LENGTH]
        )

    def _has_content(self, item: Item) -> bool:
        wanted = {
            key: value for key, value in self.sent.tree.items() if key not in ("apiVersion", "kind", "status")
        }
        wanted["metadata"] = {key: self.sent.metadata.get(key) for key in _SENT_METADATA}
        if item.resource == "secrets" and isinstance(plain := wanted.pop("stringData", None), dict):
            encoded = {key: base64.b64encode(str(value).encode()).decode() for key, value in plain.items()}
            wanted["data"] = (wanted.get("data") or {}) | encoded
        return _contains(item.tree, wanted)


def _contains(found: Any, wanted: Any) -> bool:
    """Defaults and admission add fields and elements, and the server drops empty values."""
    if isinstance(wanted, dict):
        members = found if isinstance(found, dict) else {}
        return all(_contains(members.get(key), value) for key, value in wanted.items())
    if isinstance(wanted, list):
        elements = found if isinstance(found, list) else []
        return all(any(_contains(element, each) for element in elements) for each in wanted)
    return not wanted or bool(found == wanted)
