"""Tracks the chain of events that caused a message, task or log line."""

import itertools
from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager
from contextvars import ContextVar, Token
from types import TracebackType
from typing import Final, Protocol

from msgspec import Struct


class Cause(Struct, frozen=True, gc=False):
    """Something that triggered work, such as a request, a timer or a watch event. It links to whatever
    triggered it in turn.
    """

    id: str
    """An identifier that is unique within a cluster."""
    name: str
    """A short description of what happened."""
    parent: Cause | None = None
    """The cause that triggered this one, or None at the start of a chain."""
    depth: int = 0
    """The number of ancestors."""

    def iter_self_and_ancestors(self) -> Iterator[Cause]:
        """Yields the cause itself, then its parents up to the root."""
        cause: Cause | None = self
        while cause is not None:
            yield cause
            cause = cause.parent

    def __str__(self) -> str:
        return " < ".join(f"{cause.name}[{cause.id}]" for cause in self.iter_self_and_ancestors())


CURRENT: ContextVar[Cause | None] = ContextVar("kube_cause", default=None)
"""The cause of the currently running code. Tasks inherit it like any other context variable."""


MAX_DEPTH: Final = 16
"""The maximum length of a chain of ``Cause.parent`` links."""


class because:  # noqa: N801  # reads as a statement: with because(cause)
    """A context manager that sets the current ``Cause``, so that messages, tasks and log lines from the block
    can be traced back to it.
    """

    __slots__ = ("_cause", "_token")

    def __init__(self, cause: Cause | None) -> None:
        self._cause = cause
        self._token: Token[Cause | None] | None = None

    def __enter__(self) -> Cause | None:
        self._token = CURRENT.set(self._cause)
        return self._cause

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._token is not None:
            CURRENT.reset(self._token)


Attributes = dict[str, str | int]


class Tracer(Protocol):
    """Records OpenTelemetry spans (``kube.tracing``). ``span`` and ``trace`` yield the span's attributes,
    which the ``with`` block may extend.
    """

    def span(
        self, service: str, name: str, attributes: Mapping[str, str | int] = ...
    ) -> AbstractContextManager[Attributes]:
        """Records a span in the current trace. Does nothing if the running code is not being traced."""

    def trace_external_request(
        self,
        service: str,
        name: str,
        attributes: Mapping[str, str | int] = ...,
        *,
        headers: Mapping[str, str] = ...,
        trusted: bool = ...,
    ) -> AbstractContextManager[Attributes]:
        """Records a tracing span for an external request.

        If the client is ``trusted``, the span may join the trace given in ``headers``. Otherwise it may start
        a new trace.
        """

    def to_headers(self, cause: Cause | None) -> Mapping[str, str]:
        """Returns the headers that propagate a cause's trace to another process. They are empty if the cause
        is not traced.
        """

    def cause_from_headers(self, headers: Mapping[str, str]) -> Cause | None:
        """Returns a ``Cause`` that continues the trace described by these trace propagation headers."""


class CauseFactory:
    """Creates sequentially numbered causes for one cluster, so that runs with the same seed produce the same IDs."""

    __slots__ = ("_numbers", "_prefix")

    tracer: Tracer | None = None
    """The cluster's tracer, or None if tracing is disabled. Components read it once at startup."""

    def __init__(self, prefix: str = "c") -> None:
        self._prefix = prefix
        self._numbers = itertools.count(1)

    def create_cause(self, name: str, parent: Cause | None = None) -> Cause:
        """Creates a child of `parent`, which defaults to the current cause."""
        above = parent if parent is not None else CURRENT.get()
        if above is None:
            return self.create_root_cause(name)
        if above.depth >= MAX_DEPTH:
            # Link to the root instead, so that an endless reconcile loop does not leak memory.
            *_, above = above.iter_self_and_ancestors()
        return Cause(f"{self._prefix}{next(self._numbers)}", name, above, above.depth + 1)

    def create_root_cause(self, name: str) -> Cause:
        """Returns a ``Cause`` without a parent, for an external request or a timer."""
        return Cause(f"{self._prefix}{next(self._numbers)}", name)
