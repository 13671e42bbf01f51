"""An informer index that finds the objects whose ``spec.selector`` matches a pod, such as its Services.

The index is a trie of each selector's sorted labels. An index by a single label would put all selectors of a
chart into one bucket.
"""

from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final

from kube.apimachinery.labels import matches_without_validation
from kube.client.cache.lister import Lister
from kube.client.keys import HasMetadata

_INDEX: Final = "selector"
_END: Final = "$"
_MAX_DEPTH: Final = 8


def _index_by_selector(obj: Any) -> list[str]:
    """Returns the path of each trie node up to the selector's own, and that path again with ``_END``."""
    selector = obj.spec.selector
    if not selector:
        return []
    required = dict(getattr(selector, "match_labels", selector))
    for term in getattr(selector, "match_expressions", ()):
        if term.operator == "In" and len(term.values) == 1:
            required[term.key] = term.values[0]
    paths = [obj.metadata.namespace]
    for key, value in sorted(required.items())[:_MAX_DEPTH]:
        paths.append(f"{paths[-1]},{key}={value}")
    return [*paths[1:], paths[-1] + _END]


SELECTOR_INDEX: Final[Mapping[str, Callable[[Any], Iterable[str]]]] = frozendict({_INDEX: _index_by_selector})


def find_objects_that_select[T: HasMetadata](lister: Lister[T], obj: HasMetadata) -> list[T]:
    """Returns the objects in the namespace of ``obj`` that select it. ``lister`` needs the ``SELECTOR_INDEX``.

    Selectors are not validated. An empty map selects nothing, and an empty LabelSelector everything.
    """
    metadata = obj.metadata
    if not lister.objects_in_namespace(metadata.namespace):
        return []
    paths = [metadata.namespace]
    for key, value in sorted(metadata.labels.items()):
        children = [f"{path},{key}={value}" for path in paths]
        paths += [child for child in children if lister.count_by_index(_INDEX, child)]
    candidates: list[Any] = [each for path in paths for each in lister.by_index(_INDEX, path + _END)]
    return [each for each in candidates if matches_without_validation(each.spec.selector, metadata.labels)]
