"""Loads a KubeSchedulerConfiguration from a file or from Python values, and converts it to scheduler options.

Semantics: pkg/scheduler/apis/config/v1 (defaults.go, default_plugins.go, conversion.go).
"""

import random
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

from msgspec import Struct, json
from msgspec.structs import fields, replace

from kube.api.validation_base.field import Field
from kube.apimachinery.config_files import ConfigFile, ConfigurationError, parse_path, suggest_name
from kube.apimachinery.meta.struct import EMPTY_MAP
from kube.apimachinery.time import duration_seconds
from kube.base.callbacks import require_non_async_function
from kube.client.leaderelection.candidate import ElectionConfig
from kube.scheduler.config.plugin_args import ARGS_SCHEMAS
from kube.scheduler.config.types import (
    KIND,
    VERSION,
    KubeSchedulerConfiguration,
    LeaderElectionConfig,
    Plugins,
    PluginSet,
    SchedulerProfile,
)
from kube.scheduler.config.validation import validate
from kube.scheduler.extenders import Extender
from kube.scheduler.framework.extension_points import METHODS_BY_EXTENSION_POINT, ExtensionPointConfig
from kube.scheduler.framework.handle import PluginFactory
from kube.scheduler.framework.profile import DEFAULT_PLUGINS, DEFAULT_SCHEDULER_NAME, Profile
from kube.scheduler.plugins.registry import IN_TREE_PLUGINS
from kube.scheduler.scheduler import Scheduler

_NODE_RESOURCES_FIT: Final = "NodeResourcesFit"
_ATTRIBUTE_BY_JSON_NAME: Final = frozendict(
    {
        each.encode_name: each.name
        for each in fields(Plugins)
        if each.encode_name in METHODS_BY_EXTENSION_POINT
    }
)


class SchedulerConfiguration(Struct, frozen=True):
    """The settings from a KubeSchedulerConfiguration file, with defaults applied."""

    profiles: tuple[Profile, ...]
    extenders: tuple[Extender, ...]
    backoff: tuple[float, float]
    """The initial and maximum pod back-off, in seconds."""
    leader_election: ElectionConfig | None
    """The leader election settings, or None if leader election is disabled."""
    lease: tuple[str, str]
    """The name and namespace of the leader election Lease."""
    kubeconfig: str

    registry: Mapping[str, PluginFactory]
    written: KubeSchedulerConfiguration
    """The configuration as written, with defaults filled in."""
    warnings: tuple[str, ...] = ()
    """Warnings about settings that are valid but have no effect. The caller displays them."""

    def to_configz_json(self) -> bytes:
        """Returns the JSON that kube-scheduler serves at ``/configz``, without the extenders' TLS keys."""
        extenders = [
            each
            if each.tls_config is None
            else replace(each, tls_config=replace(each.tls_config, key_data=b""))
            for each in self.written.extenders
        ]
        return json.encode({"componentconfig": replace(self.written, extenders=tuple(extenders))})

    def to_scheduler_kwargs(self) -> dict[str, Any]:
        """Returns the keyword arguments for ``SchedulerActor``."""
        return {
            "profiles": self.profiles,
            "registry": self.registry,
            "extenders": self.extenders,
            "backoff": self.backoff,
        }


def load_scheduler_config(
    source: bytes | Mapping[str, Any] | None, plugins: Mapping[str, PluginFactory] = EMPTY_MAP, name: str = ""
) -> SchedulerConfiguration:
    """Loads a scheduler configuration. Raises ConfigurationError with a list of the errors.

    ``name`` is the file name for error messages. ``plugins`` are out-of-tree plugins that profiles may
    enable; if ``source`` is None, all of them are enabled.
    """
    registry = {**IN_TREE_PLUGINS, **{each: to_plugin_factory(plugin) for each, plugin in plugins.items()}}
    if taken := next((each for each in plugins if each in IN_TREE_PLUGINS), None):
        raise ConfigurationError(f"a plugin named {taken} already exists")
    if source is None:
        enabled = {"enabled": [{"name": each} for each in plugins]}
        source = {"profiles": [{"plugins": {"multiPoint": enabled}}]}
    file = ConfigFile(source, name)
    written = file.decode_versioned_config(KubeSchedulerConfiguration, KIND, (VERSION,))
    profiles = written.profiles or (SchedulerProfile(),)
    if len(profiles) == 1 and not profiles[0].scheduler_name:
        profiles = (replace(profiles[0], scheduler_name=DEFAULT_SCHEDULER_NAME),)
    written = replace(written, profiles=profiles)
    field = Field()
    validate(written, field, registry)
    ignored = frozenset(
        resource.name
        for extender in written.extenders
        for resource in extender.managed_resources
        if resource.ignored_by_scheduler
    )
    made = tuple(
        _convert_profile(profile, file, at, ignored, written.percentage_of_nodes_to_score)
        for at, profile in field.child("profiles").iter_items(written.profiles)
    )
    file.raise_for_errors(field.errors)
    try:
        Scheduler(
            random.Random(0), profiles=made, registry=registry
        )  # the plugins' constructors validate the rest of the configuration
    except ValueError as error:
        raise file.error_at(("profiles",), f"initializing profiles: {error}") from None
    return SchedulerConfiguration(
        profiles=made,
        extenders=written.extenders,
        backoff=(float(written.pod_initial_backoff_seconds), float(written.pod_max_backoff_seconds)),
        leader_election=_convert_leader_election(written.leader_election, file),
        lease=(written.leader_election.resource_name, written.leader_election.resource_namespace),
        kubeconfig=written.client_connection.kubeconfig,
        registry=registry,
        written=written,
        warnings=tuple(_unknown_plugin_warnings(written, file, [*registry])),
    )


def _unknown_plugin_warnings(
    written: KubeSchedulerConfiguration, file: ConfigFile, known: list[str]
) -> Iterator[str]:
    """Yields a warning for each unknown plugin name that has arguments or is disabled. kube-scheduler
    silently accepts such names.
    """
    for number, profile in enumerate(written.profiles):
        lists: dict[tuple[str, ...], Any] = {("pluginConfig",): profile.plugin_config}
        for point in fields(Plugins):
            lists["plugins", point.encode_name, "disabled"] = getattr(profile.plugins, point.name).disabled
        for steps, entries in lists.items():
            for index, each in enumerate(entries):
                if each.name not in (*known, "*"):
                    why = f"there is no plugin {each.name}, so this has no effect: {suggest_name(each.name, known, 'plugins')}"
                    yield str(file.error_at(("profiles", number, *steps, index, "name"), why))


def to_plugin_factory(plugin: PluginFactory) -> PluginFactory:
    """Returns a factory that takes (args, handle)."""
    require_non_async_function("the factory of a scheduler plugin", plugin)
    # A class without an ``__init__`` accepts no arguments.
    if isinstance(plugin, type) and not any("__init__" in vars(each) for each in plugin.__mro__[:-1]):
        made: Callable[[], Any] = plugin
        return lambda _, __: made()
    return plugin


def _convert_profile(
    written: SchedulerProfile,
    file: ConfigFile,
    field: Field,
    ignored_resources: frozenset[str],
    percentage: int,
) -> Profile:
    """Converts a profile. Errors are reported to ``field``, and the result is usable only if there are no errors."""
    args: dict[str, Any] = {}
    timeouts: dict[str, float] = {}
    for at, each in field.child("pluginConfig").iter_items(written.plugin_config):
        form = ARGS_SCHEMAS.get(each.name)
        if form is None:
            args[each.name] = each.args
            continue
        found = _decode_args(each.name, each.args, form, file, at.child("args"))
        if found is not None:
            args[each.name] = found.args()
            if hasattr(found, "timeout"):
                timeouts[each.name] = found.timeout()
    if ignored_resources:
        fit = args.get(_NODE_RESOURCES_FIT) or ARGS_SCHEMAS[_NODE_RESOURCES_FIT]().args()
        args[_NODE_RESOURCES_FIT] = replace(fit, ignored_resources=ignored_resources)
    own = written.percentage_of_nodes_to_score
    sets = {
        point: getattr(written.plugins, attribute) for point, attribute in _ATTRIBUTE_BY_JSON_NAME.items()
    }
    return Profile(
        scheduler_name=written.scheduler_name,
        plugins=_merge_default_plugins(written.plugins.multi_point),
        args=args,
        points={
            point: ExtensionPointConfig(
                _enabled_plugin_weights(each), frozenset(plugin.name for plugin in each.disabled)
            )
            for point, each in sets.items()
            if each != PluginSet()
        },
        percentage_of_nodes_to_score=percentage if own is None else own,
        timeouts=timeouts,
    )


def _decode_args(name: str, args: dict[str, Any], form: type[Any], file: ConfigFile, field: Field) -> Any:
    """Decodes and validates a plugin's arguments. Returns None if they are invalid."""
    before = len(field.errors)
    kind = f"{name}Args"
    own = {key: value for key, value in args.items() if key not in ("kind", "apiVersion")}
    if (args.get("kind") or kind) != kind:
        field.child("kind").report_invalid(args["kind"], f"args for plugin {name} were not of type {kind}")
        return None
    found = file.decode_subtree(own, parse_path(str(field)), form)
    found.validate(field)
    return found if len(field.errors) == before else None


def _merge_default_plugins(chosen: PluginSet) -> dict[str, int]:
    """Merges the configured multiPoint plugins with the default plugins. The default plugins come first in
    their usual order, except those that are disabled. Configured weights override default weights.
    """
    disabled = {plugin.name for plugin in chosen.disabled}
    enabled = _enabled_plugin_weights(chosen)
    kept = {} if "*" in disabled else DEFAULT_PLUGINS
    merged = {name: enabled.get(name, weight) for name, weight in kept.items() if name not in disabled}
    return merged | enabled


def _enabled_plugin_weights(chosen: PluginSet) -> dict[str, int]:
    return {plugin.name: plugin.weight for plugin in chosen.enabled}


def _convert_leader_election(written: LeaderElectionConfig, file: ConfigFile) -> ElectionConfig | None:
    """Converts the leader election settings. Their durations must already have been validated."""
    if not written.leader_elect:
        return None
    seconds = duration_seconds
    try:
        return ElectionConfig(
            seconds(written.lease_duration), seconds(written.renew_deadline), seconds(written.retry_period)
        )
    except ValueError as error:
        raise file.error_at(("leaderElection",), str(error)) from None
