"""Decides which of a controller's objects a change concerns. If a user's function fails here, the controller
reconciles too many objects rather than too few.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from typing import Any, Final, NamedTuple

from kube.api.resources import Resource
from kube.base.callbacks import call_host_function
from kube.base.logging import USER, get_logger
from kube.client.classes import codec
from kube.client.classes.transport import report_mismatch
from kube.client.errors import ClassMismatchError
from kube.client.keys import HasMetadata, meta_namespace_key

_ANY_OBJECT: Final = ""
"""The reference of an object whose real references are unknown."""


def generation_changed(old: HasMetadata, new: HasMetadata) -> bool:
    """A ``filter`` for a ``Controller`` that ignores changes to the status, labels and annotations. For a kind
    without a generation, such as ConfigMap, every change passes.
    """
    return not new.metadata.generation or old.metadata.generation != new.metadata.generation


class Related(NamedTuple):
    """An entry of ``watches`` or ``references``."""

    resource: Resource
    cls: type[Any] | None
    function: Callable[..., Any]


class Triggers:
    def __init__(
        self,
        name: str,
        resource: Resource,
        cls: type[Any] | None,
        references: Sequence[Related],
        passes: Callable[[Any, Any], bool] | None,
    ) -> None:
        self._log = get_logger(USER).bind(controller=name)
        self._resource = resource
        self._cls = cls
        self._references = references
        self._passes = passes
        self._objects: dict[str, Any] = {}
        """The selected objects of all namespaces, as their informers have them."""
        self._converted: dict[str, Any] = {}
        """Those of them that have been converted to the user's class."""
        self._targets: dict[str, set[tuple[int, str]]] = {}
        """What each object refers to, as the number of an entry in ``references`` and a key."""
        self._referrers: dict[tuple[int, str], dict[str, None]] = {}
        """The inverse of ``_targets``."""

    def record_change(self, key: str, old: Any, new: Any) -> bool:
        """Records a change to one of the controller's objects. Returns whether to reconcile it."""
        earlier = self._converted.pop(key, None)
        if new is None:
            self._objects.pop(key, None)
        else:
            self._objects[key] = new
        has_new_targets = bool(self._references) and self._update_index(key)
        if self._passes is None or old is None or new is None or has_new_targets:
            return True
        has_lost_finalizer = not set(old.metadata.finalizers) <= set(new.metadata.finalizers)
        if new.metadata.deletion_timestamp or has_lost_finalizer:
            return True
        return self._apply_filter(self._passes, key, earlier, old)

    def _apply_filter(self, passes: Callable[[Any, Any], object], key: str, converted: Any, old: Any) -> bool:
        try:
            result = call_host_function(passes, converted or _convert(self._cls, old), self._get(key))
        except ClassMismatchError:  # the object's own reconcile reports it
            return True
        except Exception:  # noqa: BLE001  # logged
            self._log.exception("the filter failed, so the object is reconciled", key=key)
            return True
        if not isinstance(result, bool):
            self._log.error(f"the filter has to return a bool, but returned {type(result).__name__}", key=key)
        return result is not False

    def _get(self, key: str) -> Any:
        if key not in self._converted:
            self._converted[key] = _convert(self._cls, self._objects[key])
        return self._converted[key]

    def _update_index(self, key: str) -> bool:
        """Returns whether the object's references have changed."""
        before = self._targets.pop(key, set())
        after = set(self._find_targets(key)) if key in self._objects else set()
        for target in before - after:
            del self._referrers[target][key]
            if not self._referrers[target]:
                del self._referrers[target]
        for target in after - before:
            self._referrers.setdefault(target, {})[key] = None
        if after:
            self._targets[key] = after
        return before != after

    def _find_targets(self, key: str) -> Iterator[tuple[int, str]]:
        for number, reference in enumerate(self._references):
            try:
                targets = call_host_function(_list_referenced_keys, reference, self._get(key))
            except ClassMismatchError:
                return
            except Exception:  # noqa: BLE001  # logged
                self._log.exception("a function of references failed", key=key, kind=reference.resource.kind)
                targets = [_ANY_OBJECT]
            yield from ((number, each) for each in targets)

    def find_referrers(self, number: int, old: Any, new: Any) -> list[str]:
        targets = (meta_namespace_key(old if new is None else new), _ANY_OBJECT)
        return [key for each in targets for key in self._referrers.get((number, each), ())]

    def find_owners(self, old: Any, new: Any) -> Iterator[str]:
        resource = self._resource
        for meta in (each.metadata for each in (old, new) if each is not None):
            for owner in meta.owner_references:
                if (owner.api_version.rpartition("/")[0], owner.kind) != (resource.group, resource.kind):
                    continue
                if not resource.namespaced:
                    yield owner.name
                elif meta.namespace:
                    yield f"{meta.namespace}/{owner.name}"

    def find_concerned(self, watch: Related, old: Any, new: Any) -> list[str]:
        try:
            states = [_convert(watch.cls, each) for each in (old, new) if each is not None]
            return call_host_function(self._apply_predicate, watch.function, states)
        except ClassMismatchError as error:
            report_mismatch(error)
        except Exception:  # noqa: BLE001  # logged
            self._log.exception("a watch predicate failed, so all objects are reconciled")
        return list(self._objects)

    def _apply_predicate(self, concerns: Callable[[Any, Any], object], states: list[Any]) -> list[str]:
        found = []
        for key in self._objects:
            with suppress(ClassMismatchError):
                if any(concerns(self._get(key), each) for each in states):
                    found.append(key)
        return found


def _convert(cls: type[Any] | None, obj: Any) -> Any:
    return obj if cls is None else codec.decode(cls, obj)


def _list_referenced_keys(reference: Related, obj: Any) -> list[str]:
    result = reference.function(obj)
    is_several = isinstance(result, Iterable) and not isinstance(result, str)
    keys = []
    names = result if is_several else (result,)
    for name in names:
        if not isinstance(name, str | None):
            raise TypeError(
                f"it has to return a name, several names or None, but returned {type(name).__name__}"
            )
        if not name:
            continue
        if "/" in name or not reference.resource.namespaced:
            keys.append(name)
        elif obj.metadata.namespace:
            keys.append(f"{obj.metadata.namespace}/{name}")
        else:
            raise ValueError(f'a {obj.kind} has no namespace, so return "NAMESPACE/{name}"')
    return keys
