"""Replays the committed log through the model, to know the key space at each revision and every event."""

from bisect import bisect_left, bisect_right

from kube.store.errors import StoreError
from kube.store.kv import Event
from tests.simulation.store.checkers.model import Answer, State, knows, step


class Replay:
    """``commit`` adds each entry when the first member applies it.

    ``states[n]`` and ``answers[n]`` are the state after the log's entry ``n`` and the answer to it.
    """

    def __init__(self) -> None:
        self.states: list[State] = [State()]
        self.answers: list[Answer | StoreError] = [None]
        self.requests: list[object] = [None]
        self.events: list[Event] = []
        """The events of all revisions, in order."""
        self.revisions: list[int] = []
        """The revision of each of ``events``."""
        self.compactions: dict[int, None] = {}
        """Every revision to which the log was compacted."""
        self._at: dict[int, State] = {1: self.states[0]}

    def commit(self, request: object) -> None:
        """Add the next entry of the log."""
        state = self.states[-1]
        answer: Answer | StoreError = None
        if knows(request):
            compacted = state.compact_revision
            answer, state, events = step(state, request, self.at)
            if state.compact_revision != compacted:
                self.compactions[state.compact_revision] = None
            if events:
                self.events.extend(events)
                self.revisions.extend([state.revision] * len(events))
            self._at[state.revision] = state
        self.states.append(state)
        self.answers.append(answer)
        self.requests.append(request)

    @property
    def state(self) -> State:
        return self.states[-1]

    @property
    def index(self) -> int:
        """The index of the last entry."""
        return len(self.states) - 1

    def at(self, revision: int) -> State:
        """The key space at ``revision``. Raises KeyError if there was no such revision."""
        return self._at[revision]

    def events_from(self, revision: int) -> list[Event]:
        return self.events[bisect_left(self.revisions, revision) :]

    def events_between(self, first: int, last: int) -> list[Event]:
        """The events of the revisions from ``first`` to ``last``, both inclusive."""
        return self.events[bisect_left(self.revisions, first) : bisect_right(self.revisions, last)]
