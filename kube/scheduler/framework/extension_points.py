"""Which plugins run at which extension point, and in which order.

Semantics: expandMultiPointPlugins in pkg/scheduler/framework/runtime/framework.go.
"""

from collections.abc import Iterator, Mapping
from typing import Final

from msgspec import Struct, field

from kube.base.callbacks import require_sync
from kube.scheduler.framework.interface import Plugin

METHODS: Final[Mapping[str, tuple[str, ...]]] = {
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
"""The methods of a plugin, any of which makes it a plugin of the extension point."""
_NOT_AWAITED: Final = (
    *(method for methods in METHODS.values() for method in methods if method not in ("pre_bind", "bind")),
    *("events_to_register", "normalize_score", "unreserve"),
)
_ELSEWHERE: Final[Mapping[str, frozenset[str]]] = {
    "NodeResourcesFit": frozenset(("preFilter", "preScore")),
    "TaintToleration": frozenset(("preScore",)),
}
"""Points of kube-scheduler's plugins whose work is done at other points here. Files that list every plugin name them."""


class PointPlugins(Struct, frozen=True):
    """What a profile says about one extension point. ``enabled`` has weights, and ``disabled`` may have ``*``
    for all.
    """

    enabled: Mapping[str, int] = field(default_factory=dict)
    disabled: frozenset[str] = frozenset()


NOTHING_SAID: Final = PointPlugins()


def plugins_at(
    point: str, plugins: Mapping[str, Plugin], everywhere: Mapping[str, int], chosen: PointPlugins
) -> Iterator[Plugin]:
    """``everywhere`` are the plugins that the profile enables at all their points.

    Those of them that are also enabled here come first, and those that are only enabled here last.
    """
    methods = METHODS[point]
    general = [
        name
        for name in everywhere
        if name in plugins and _has(plugins[name], methods) and not chosen.disabled & {name, "*"}
    ]
    here = [name for name in chosen.enabled if name in plugins and _has(plugins[name], methods)]
    first = [name for name in here if name in general]
    return (plugins[name] for name in dict.fromkeys((*first, *general, *here)))


def check(points: Mapping[str, PointPlugins], plugins: Mapping[str, Plugin]) -> None:
    """Raises ValueError for a plugin that is enabled at a point without having its method, or has no such method at all."""
    for name, plugin in plugins.items():
        if not any(_has(plugin, methods) for methods in METHODS.values()):
            known = ", ".join(methods[-1] for methods in METHODS.values())
            raise ValueError(f'plugin "{name}" has no method of an extension point: {known}')
        for method in _NOT_AWAITED:
            require_sync(f'the method {method} of plugin "{name}"', getattr(plugin, method, None))
    for point, chosen in points.items():
        for name in chosen.enabled:
            is_elsewhere = point in _ELSEWHERE.get(name, ())
            if name in plugins and not _has(plugins[name], METHODS[point]) and not is_elsewhere:
                raise ValueError(
                    f'plugin "{name}" does not extend {point[0].upper()}{point[1:]}Plugin plugin'
                )


def _has(plugin: Plugin, methods: tuple[str, ...]) -> bool:
    """An isinstance check of a protocol would take 15 µs."""
    return any(hasattr(plugin, method) for method in methods)
