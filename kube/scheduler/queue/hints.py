"""Decides which unschedulable pods to retry after a cluster event, using the queueing hints of the plugins
that rejected them (KEP-4247).
"""

from collections.abc import Mapping
from typing import Any, Final

from kube.api.types.core_v1 import Pod
from kube.base.logging import get_logger
from kube.scheduler.framework.events import ClusterEvent, ClusterEventWithHint

_LOG: Final = get_logger(__name__)

Hints = Mapping[str, tuple[ClusterEventWithHint, ...]]
"""Maps each plugin name to the events that it registered. If the plugin that rejected a pod is not listed,
every event requeues that pod.
"""

Listeners = tuple[tuple[str, ClusterEventWithHint], ...]
"""The queueing hints registered for an event, each paired with its plugin's name."""


class QueueingHints:
    def __init__(self, by_scheduler: Mapping[str, Hints]) -> None:
        """``by_scheduler`` maps each scheduler profile's name to its queueing hints. Profiles can't share
        hints, because their plugin arguments can differ.
        """
        self._by_scheduler: dict[str, Hints] = {}
        self._listeners: dict[tuple[str, frozenset[str], ClusterEvent], Listeners] = {}
        self.resources: frozenset[str] = frozenset()
        """The resources for which any plugin has registered an event."""
        for scheduler, hints in by_scheduler.items():
            self.register(scheduler, hints)

    def register(self, scheduler: str, hints: Hints) -> None:
        """Replaces a profile's registered events, for example after it loads more plugins."""
        self._by_scheduler[scheduler] = hints
        self._listeners.clear()
        self.resources |= {each.event.resource for events in hints.values() for each in events}

    def is_registered(self, event: ClusterEvent) -> bool:
        return any(
            each.event.covers(event)
            for hints in self._by_scheduler.values()
            for events in hints.values()
            for each in events
        )

    def hints_for_event(self, scheduler: str, rejectors: frozenset[str], event: ClusterEvent) -> Listeners:
        """Returns the queueing hints that the plugins in ``rejectors`` registered for the event. If there are
        none, the event can't help a pod that these plugins rejected.
        """
        key = scheduler, rejectors, event
        found = self._listeners.get(key)
        if found is None:
            hints, always = self._by_scheduler[scheduler], (ClusterEventWithHint(event),)
            found = self._listeners[key] = tuple(
                (plugin, each)
                for plugin in sorted(rejectors)
                for each in hints.get(plugin, always)
                if each.event.covers(event)
            )
        return found

    def should_requeue(
        self, pod: Pod, rejectors: frozenset[str], event: ClusterEvent, old: Any, new: Any
    ) -> bool:
        return self.any_hint_says_requeue(
            self.hints_for_event(pod.spec.scheduler_name, rejectors, event), pod, old, new
        )

    def any_hint_says_requeue(self, listeners: Listeners, pod: Pod, old: Any, new: Any) -> bool:
        return any(self._run_hint(each, plugin, pod, old, new) for plugin, each in listeners)

    @staticmethod
    def _run_hint(each: ClusterEventWithHint, plugin: str, pod: Pod, old: Any, new: Any) -> bool:
        """Runs one queueing hint. If the hint raises, the pod is requeued, so that it does not wait
        forever.
        """
        if each.hint is None:
            return True
        try:
            return bool(each.hint(pod, old, new))
        except Exception as error:  # noqa: BLE001  # plugins can raise anything
            name = f"{pod.metadata.namespace}/{pod.metadata.name}"
            _LOG.error("queueing hint failed", plugin=plugin, pod=name, exc_info=error)
            return True
