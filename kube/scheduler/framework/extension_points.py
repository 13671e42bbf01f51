"""Which plugins run at which extension point, and in which order.

Semantics: expandMultiPointPlugins in pkg/scheduler/framework/runtime/framework.go.
"""

from collections.abc import Iterator, Mapping
from typing import Final

from msgspec import Struct, field

from kube.base.callbacks import require_non_async_function
from kube.scheduler.framework.interface import Plugin

METHODS_BY_EXTENSION_POINT: Final[Mapping[str, tuple[str, ...]]] = frozendict(
    {
        "preEnqueue": ("pre_enqueue",),
        "queueSort": ("sort_key",),
        "preFilter": ("pre_filter",),
        "filter": ("filter_all", "filter"),
        "postFilter": ("post_filter",),
        "preScore": ("pre_score",),
        "score": ("score_all", "score"),
        "reserve": ("reserve",),
        "permit": ("permit",),
        "preBind": ("pre_bind",),
        "bind": ("bind",),
        "postBind": ("post_bind",),
    }
)
"""Maps each extension point to its method names. A plugin implements the point if it has any of them."""
_SYNCHRONOUS_PLUGIN_METHODS: Final = (
    *(
        method
        for methods in METHODS_BY_EXTENSION_POINT.values()
        for method in methods
        if method not in ("pre_bind", "bind")
    ),
    *("events_to_register", "normalize_score", "unreserve"),
)
_UPSTREAM_ONLY_POINTS: Final[Mapping[str, frozenset[str]]] = frozendict(
    {
        "NodeResourcesFit": frozenset(("preFilter", "preScore")),
        "TaintToleration": frozenset(("preScore",)),
    }
)
"""For each plugin, the extension points that only upstream implements."""


class ExtensionPointConfig(Struct, frozen=True):
    """A profile's settings for one extension point. ``enabled`` maps names to weights, and ``disabled`` may
    contain ``*`` for all plugins.
    """

    enabled: Mapping[str, int] = field(default_factory=dict)
    disabled: frozenset[str] = frozenset()


DEFAULT_POINT_CONFIG: Final = ExtensionPointConfig()


def plugins_for_extension_point(
    point: str, plugins: Mapping[str, Plugin], everywhere: Mapping[str, int], chosen: ExtensionPointConfig
) -> Iterator[Plugin]:
    """Returns the plugins for an extension point, in this order:
    - those enabled both for this point and as multiPoint plugins
    - those enabled only as multiPoint plugins (``everywhere``)
    - those enabled only for this point
    """
    methods = METHODS_BY_EXTENSION_POINT[point]
    general = [
        name
        for name in everywhere
        if name in plugins and _has_any_method(plugins[name], methods) and not chosen.disabled & {name, "*"}
    ]
    here = [name for name in chosen.enabled if name in plugins and _has_any_method(plugins[name], methods)]
    first = [name for name in here if name in general]
    return (plugins[name] for name in dict.fromkeys((*first, *general, *here)))


def validate_plugins(points: Mapping[str, ExtensionPointConfig], plugins: Mapping[str, Plugin]) -> None:
    """Raises ValueError if a plugin is enabled at an extension point that it doesn't implement, or if it
    implements no extension point.
    """
    for name, plugin in plugins.items():
        if not any(_has_any_method(plugin, methods) for methods in METHODS_BY_EXTENSION_POINT.values()):
            known = ", ".join(methods[-1] for methods in METHODS_BY_EXTENSION_POINT.values())
            raise ValueError(f'plugin "{name}" has no method of an extension point: {known}')
        for method in _SYNCHRONOUS_PLUGIN_METHODS:
            require_non_async_function(
                f'the method {method} of plugin "{name}"', getattr(plugin, method, None)
            )
    for point, chosen in points.items():
        for name in chosen.enabled:
            # Accept upstream-only points, so that kube-scheduler's configuration files stay valid.
            is_elsewhere = point in _UPSTREAM_ONLY_POINTS.get(name, ())
            if (
                name in plugins
                and not _has_any_method(plugins[name], METHODS_BY_EXTENSION_POINT[point])
                and not is_elsewhere
            ):
                raise ValueError(
                    f'plugin "{name}" does not extend {point[0].upper()}{point[1:]}Plugin plugin'
                )


def _has_any_method(plugin: Plugin, methods: tuple[str, ...]) -> bool:
    """Returns whether the plugin has any of the methods. It uses hasattr, because an isinstance check against
    a Protocol takes 15 µs.
    """
    return any(hasattr(plugin, method) for method in methods)
