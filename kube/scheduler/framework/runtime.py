"""The plugins of one profile, grouped by extension point.

Semantics: pkg/scheduler/framework/runtime.
"""

from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping
from typing import Any, Final, cast

from kube.api.types.core_v1 import Pod, PodSpec
from kube.base.logging import get_logger
from kube.scheduler.cache.pod_facts import PodInfo
from kube.scheduler.framework.adapters import PerNodePluginAdapter
from kube.scheduler.framework.cycle_state import CycleState
from kube.scheduler.framework.extension_points import (
    DEFAULT_POINT_CONFIG,
    plugins_for_extension_point,
    validate_plugins,
)
from kube.scheduler.framework.failures import PluginError
from kube.scheduler.framework.handle import FrameworkHandle, LazyPluginFactory, PluginFactory
from kube.scheduler.framework.interface import Plugin, VectorPlugin
from kube.scheduler.framework.profile import Profile
from kube.scheduler.framework.selection import PodFilterPluginGroups, WeightedScorePlugin
from kube.scheduler.framework.status import SUCCESS, Code, Status, unresolvable
from kube.scheduler.framework.waiting_pods import WaitingPod

_LOG: Final = get_logger(__name__)
_CACHED_EXTENSION_POINTS: Final = ("pre_filter", "filter", "pre_score", "score")
"""The extension points whose results are reused for equivalent pods."""

PRE_BIND_TIMEOUT_SECONDS: Final = 600.0
"""The default timeout for a pod that waits for a PreBind plugin."""


class Framework:
    """Runs the plugins of one profile. Raises LookupError for an unknown plugin, or ValueError for a profile
    without a QueueSort or Bind plugin.
    """

    def __init__(
        self, profile: Profile, registry: Mapping[str, PluginFactory], handle: FrameworkHandle
    ) -> None:
        self.name = profile.scheduler_name
        self.percentage = profile.percentage_of_nodes_to_score
        self._profile = profile
        own = {name: weight for point in profile.points.values() for name, weight in point.enabled.items()}
        score = profile.points.get("score", DEFAULT_POINT_CONFIG).enabled
        self.weights = {**own, **profile.plugins, **score}
        self.waiting_pods = handle.waiting_pods
        self._handle = handle
        self._plugins_by_name: dict[str, Plugin] = {}
        self._lazy_plugins: dict[Callable[[Pod], bool], dict[str, LazyPluginFactory]] = {}
        """The plugins that are not loaded yet. Each key is a function that returns whether a pod needs the
        plugins.
        """
        self._admitted: PodSpec | None = None
        """The last pod spec for which plugins were loaded. The next pod skips loading if it has the same spec."""
        for name in self.weights:
            factory = registry.get(name)
            if factory is None:
                raise LookupError(f"{name} does not exist in the plugin registry")
            if isinstance(factory, LazyPluginFactory):
                self._lazy_plugins.setdefault(factory.needed, {})[name] = factory
            else:
                made = self._plugins_by_name[name] = factory(profile.args.get(name), handle)
                if (given := getattr(made, "name", "")) != name:
                    other = f'has another name: "{given}"' if given else "has no attribute name"
                    raise ValueError(f'plugin "{name}" {other}')
        validate_plugins(profile.points, self._plugins_by_name)
        self._group_by_extension_point()
        if len(self.queue_sort) != 1:
            number = len(self.queue_sort)
            raise ValueError(
                f'only one queue sort plugin required for profile with scheduler name "{self.name}", but got {number}'
            )
        if not self.binders:
            raise ValueError(
                f'at least one bind plugin is needed for profile with scheduler name "{self.name}"'
            )

    def load_plugins_for_pod(self, pod: Pod) -> bool:
        """Loads the plugins that this pod needs and that are not loaded yet. Returns whether it loaded
        any.
        """
        if pod.spec is self._admitted:
            return False
        needed = [is_needed for is_needed in self._lazy_plugins if is_needed(pod)]
        for is_needed in needed:
            for name, factory in self._lazy_plugins.pop(is_needed).items():
                self._plugins_by_name[name] = factory(None, self._handle)
        if needed:
            self._group_by_extension_point()
        self._admitted = pod.spec
        return bool(needed)

    def _group_by_extension_point(self) -> None:
        self.plugins = tuple(
            self._plugins_by_name[name] for name in self.weights if name in self._plugins_by_name
        )
        self.pre_enqueue = self._plugins_for_extension_point("preEnqueue")
        self.queue_sort = self._plugins_for_extension_point("queueSort")
        self.pre_filter = self._plugins_for_extension_point("preFilter")
        self.extensions = tuple(plugin for plugin in self.pre_filter if hasattr(plugin, "add_pod"))
        self.filters = tuple(
            _to_vector_plugin(plugin, "filter_all") for plugin in self._plugins_for_extension_point("filter")
        )
        self.post_filter = self._plugins_for_extension_point("postFilter")
        rare = [plugin for plugins in self._lazy_plugins.values() for plugin in plugins.values()]
        self.idle_reasons = tuple(plugin.idle for plugin in rare if plugin.idle)
        self.pre_score = self._plugins_for_extension_point("preScore")
        self.scorers = tuple(self._build_scorers())
        self.reserve = self._plugins_for_extension_point("reserve")
        self.permit = self._plugins_for_extension_point("permit")
        self.pre_bind = self._plugins_for_extension_point("preBind")
        self.binders = self._plugins_for_extension_point("bind")
        self.post_bind = self._plugins_for_extension_point("postBind")
        self._filters_without: dict[frozenset[str], PodFilterPluginGroups] = {}
        self._observers = self._plugins_with_method("object_changed")
        self._signers = self._plugins_with_method("sign_pod")
        self.gangs: Any = next(iter(self._plugins_with_method("members")), None)
        """The gang scheduling plugin, if any."""
        self._is_signed = all(
            any(hasattr(plugin, promise) for promise in ("filter_all", "score_all", "sign_pod"))
            for plugin in self.plugins
            if any(hasattr(plugin, point) for point in _CACHED_EXTENSION_POINTS)
        )

    def _plugins_with_method(self, method: str) -> tuple[Plugin, ...]:
        return tuple(plugin for plugin in self.plugins if hasattr(plugin, method))

    def _plugins_for_extension_point(self, point: str) -> tuple[Plugin, ...]:
        profile = self._profile
        chosen = profile.points.get(point, DEFAULT_POINT_CONFIG)
        return tuple(plugins_for_extension_point(point, self._plugins_by_name, profile.plugins, chosen))

    def _build_scorers(self) -> Iterator[WeightedScorePlugin]:
        for plugin in self._plugins_for_extension_point("score"):
            normalize = getattr(plugin, "normalize_score", None)
            yield WeightedScorePlugin(
                _to_vector_plugin(plugin, "score_all"), self.weights[plugin.name] or 1, normalize
            )

    def is_gang_member(self, pod: Pod) -> bool:
        """Returns whether the pod must be scheduled together with the other pods of its PodGroup."""
        return self.gangs is not None and self.gangs.is_gang_member(pod)

    def pod_signature(self, pod: PodInfo) -> Any:
        """Returns the pod's signature, or None if its results must not be reused. Pods with equal signatures
        get the same results from all plugins.
        """
        if not self._is_signed or pod.pod.spec.node_name:
            return None
        signature: Any = pod.facts
        for plugin in self._signers:
            part = plugin.sign_pod(pod)
            if part is None:
                return None
            if part != ():
                signature = (signature, plugin.name, part)
        return signature

    def run_pre_enqueue(self, pod: Pod) -> Status:
        for plugin in self.pre_enqueue:
            status = plugin.pre_enqueue(pod) or SUCCESS
            if status is not SUCCESS and not status.is_success:
                return status.said_by(plugin.name)
        return SUCCESS

    def run_pre_filter(
        self, state: CycleState, pod: PodInfo
    ) -> tuple[frozenset[str] | None, Status, list[str]]:
        """Returns the candidate node names (None for all), the status, and the plugins that narrowed the
        candidates.

        If a plugin rejects the pod but preemption could help, the remaining plugins still run, because
        preemption needs their cycle state.
        """
        names: frozenset[str] | None = None
        skipped = set()
        narrowing: list[str] = []
        answer = SUCCESS
        for plugin in self.pre_filter:
            result, status = plugin.pre_filter(state, pod) or (None, SUCCESS)
            if status.is_skip:
                skipped.add(plugin.name)
            elif status.code is Code.UNSCHEDULABLE:
                answer = status.said_by(plugin.name)
            elif not status.is_success:
                return None, status.said_by(plugin.name), []
            elif result is not None:
                narrowing.append(plugin.name)
                names = result if names is None else names & result
                if not names:
                    return None, _no_candidate_nodes_status(narrowing), narrowing
        state.skip_filter = frozenset(skipped)
        return names, answer, narrowing

    def get_active_filters(self, skipped: frozenset[str]) -> PodFilterPluginGroups:
        found = self._filters_without.get(skipped)
        if found is None:
            found = self._filters_without[skipped] = PodFilterPluginGroups(
                self.filters, self.extensions, skipped
            )
        return found

    def run_pre_score(self, state: CycleState, pod: PodInfo) -> None:
        skipped = set()
        for plugin in self.pre_score:
            status = plugin.pre_score(state, pod) or SUCCESS
            if status.is_skip:
                skipped.add(plugin.name)
            elif not status.is_success:
                raise PluginError(f'running PreScore plugin "{plugin.name}": {status.message}')
        state.skip_score = frozenset(skipped)

    def run_reserve(self, state: CycleState, pod: Pod, node_name: str) -> Status:
        for plugin in self.reserve:
            status = plugin.reserve(state, pod, node_name) or SUCCESS
            if not status.is_success:
                return _add_plugin_name_to_status(status, "Reserve", plugin)
        return SUCCESS

    def add_waiting_pod(
        self, pod: Pod, node_name: str, plugins: Iterable[str], done: Callable[[Status], None]
    ) -> WaitingPod:
        """Adds the pod to ``waiting_pods`` until its plugins allow or reject it. ``done`` is called with the result."""
        waiting = WaitingPod(pod, node_name, plugins, done)
        self.waiting_pods[pod.metadata.uid] = waiting
        return waiting

    def run_unreserve(self, state: CycleState, pod: Pod, node_name: str) -> None:
        for plugin in reversed(self.reserve):
            try:
                plugin.unreserve(state, pod, node_name)
            except Exception as error:  # noqa: BLE001  # the other plugins must still undo their part
                _LOG.error("Unreserve failed", plugin=plugin.name, exc_info=error)

    def run_permit(self, state: CycleState, pod: Pod, node_name: str) -> tuple[Status, dict[str, float]]:
        """Runs the Permit plugins. Returns a rejection, or success and the timeout in seconds of each plugin
        that wants the pod to wait.
        """
        waits: dict[str, float] = {}
        for plugin in self.permit:
            status, timeout = plugin.permit(state, pod, node_name) or (SUCCESS, 0)
            if status.code is Code.WAIT:
                waits[plugin.name] = timeout
            elif not status.is_success:
                return _add_plugin_name_to_status(status, "Permit", plugin), {}
        return SUCCESS, waits

    def notify_plugins_of_change(self, old: Any, new: Any) -> None:
        for plugin in self._observers:
            plugin.object_changed(old, new)

    async def run_pre_bind(
        self,
        state: CycleState,
        pod: Pod,
        node_name: str,
        wait: Callable[[Mapping[str, float], str], Awaitable[Status]],
    ) -> Status:
        """Runs the PreBind plugins. If a plugin returns Wait, ``wait({plugin name: timeout in seconds}, error)``
        is awaited until the plugin allows the pod or times out. ``error`` is the plugin's ``timeout_error``, if any.
        """
        for plugin in self.pre_bind:
            status = await plugin.pre_bind(state, pod, node_name) or SUCCESS
            if status.code is Code.WAIT:
                seconds = self._profile.timeouts.get(plugin.name, PRE_BIND_TIMEOUT_SECONDS)
                status = await wait({plugin.name: seconds}, getattr(plugin, "timeout_error", ""))
            if not status.is_success:
                return _add_plugin_name_to_status(status, "PreBind", plugin)
        return SUCCESS

    async def run_bind(self, state: CycleState, pod: Pod, node_name: str) -> Status:
        for plugin in self.binders:
            status = await plugin.bind(state, pod, node_name)
            if status.is_success:
                return status
            if status.is_skip:
                continue
            if status.is_rejected:
                return status.said_by(plugin.name)
            text = f'binding rejected: running Bind plugin "{plugin.name}": {status.message}'
            return Status(status.code, (text,), plugin.name)
        return Status(Code.ERROR, ("binding rejected: no bind plugin has bound the pod",))

    def run_post_bind(self, state: CycleState, pod: Pod, node_name: str) -> None:
        for plugin in self.post_bind:
            try:
                plugin.post_bind(state, pod, node_name)
            except Exception as error:  # noqa: BLE001  # the pod is already bound
                _LOG.error("PostBind failed", plugin=plugin.name, exc_info=error)


def _to_vector_plugin(plugin: Any, method: str) -> VectorPlugin:
    return cast("VectorPlugin", plugin) if hasattr(plugin, method) else PerNodePluginAdapter(plugin)


def _no_candidate_nodes_status(plugins: list[str]) -> Status:
    if len(plugins) == 1:
        return unresolvable(f"node(s) didn't satisfy plugin {plugins[0]}")
    names = " ".join(sorted(plugins))
    return unresolvable(f"node(s) didn't satisfy plugin(s) [{names}] simultaneously")


def _add_plugin_name_to_status(status: Status, point: str, plugin: Plugin) -> Status:
    """Attaches the plugin's name to a status. An error's message is also prefixed with the extension point
    and plugin.
    """
    if status.is_rejected:
        return status.said_by(plugin.name)
    return Status(status.code, (f'running {point} plugin "{plugin.name}": {status.message}',), plugin.name)
