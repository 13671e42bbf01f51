"""An authorizer for tests which show that an action needs exactly certain permissions."""

from kube.apiserver.authorization.interface import ALLOWED, NO_OPINION
from tests.variants import vary

_FIELDS = ("verb", "api_group", "resource", "subresource", "namespace", "name")


class Permissions:
    """Allows only requests that equal one of the given ``Attributes`` in every field."""

    def __init__(self, *allowed):
        self._allowed = allowed

    def authorize(self, asked):
        return ALLOWED if asked in self._allowed else NO_OPINION

    def iter_neighbours(self):
        """Yields authorizers in which one permission is for another user, or has one other or empty field."""
        for needed in self._allowed:
            others = [each for each in self._allowed if each != needed]
            yield Permissions(*others, vary(needed, user={"username": "other"}))
            for field in _FIELDS:
                for value in ("", "default"):
                    if getattr(needed, field) != value:
                        yield Permissions(*others, vary(needed, **{field: value}))
