"""The facts of one request, which admission, strategies and storage read."""

from collections.abc import Awaitable, Callable, Iterable

from msgspec import Struct, field

from kube.api.releases.features import LATEST, Features
from kube.api.resources import Resource
from kube.api.types.authentication_v1 import UserInfo
from kube.apiserver.authorization.interface import DecisionTimer
from kube.base.chance import Chance
from kube.client.interface import NO_OPTIONS, Options

Undo = list[Callable[[], Awaitable[None]]]
"""Functions that release what an attempt to write has reserved, such as quota or a cluster IP. They must not raise."""


class Observation(Struct):
    """What the audit log and the metrics record about a request. Its caller reads this when the request has ended."""

    annotations: dict[str, tuple[str, str]] | None = None
    """Audit annotations, each with the lowest audit level that has it. None if the request is not audited."""
    decisions: DecisionTimer | None = None
    waited: float = 0.0
    """The seconds spent waiting for webhooks and for a seat of priority and fairness."""
    agent: str = ""
    """The program that has sent the request."""
    is_logged: bool = False
    """Whether the request has reached the backend, which adds it to the request log."""


def add_warnings(warnings: list[str], texts: Iterable[str]) -> None:
    """Add the texts that are not there yet. There can be one for each field of a large object."""
    known = set(warnings)
    warnings.extend([text for text in dict.fromkeys(texts) if text not in known])


class Context(Struct, frozen=True):
    """Who asks for what, and when. The objects of a write are not here: each step gets and returns them.

    ``warnings`` and ``observation`` belong to the caller. The steps only add to them.
    """

    user: UserInfo
    resource: Resource
    """The row of the requested API version."""
    now: float
    """Wall seconds since the epoch, read once."""
    chance: Chance
    verb: str = ""
    namespace: str = ""
    """From the URL; "" for cluster-wide requests."""
    name: str = ""
    """From the URL; "" when an object is created, which has its name in its metadata."""
    subresource: str = ""
    options: Options = NO_OPTIONS
    dry_run: bool = False
    field_manager: str = ""
    """The owner of the fields that the request sets."""
    warnings: list[str] = field(default_factory=list)
    observation: Observation | None = None
    features: Features = LATEST

    @property
    def is_audited(self) -> bool:
        return self.observation is not None and self.observation.annotations is not None

    def warn(self, *texts: str) -> None:
        """Add warnings for the client. Each text is sent once."""
        add_warnings(self.warnings, texts)

    def annotate(self, key: str, value: str, level: str = "Metadata") -> None:
        """Add an annotation for the audit log. The first value of a key stays."""
        if self.observation is not None and self.observation.annotations is not None:
            self.observation.annotations.setdefault(key, (value, level))
