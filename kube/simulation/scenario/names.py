"""How a scenario names objects: ``deployment/web``, or with a namespace ``shop/deployment/web``. Pure."""

from collections.abc import Iterable, Sequence
from difflib import get_close_matches
from typing import Any, Final

from kube.api.resources import ResourceTable

_LISTED: Final = 5


def reference(obj: Any) -> str:
    return reference_of(obj.metadata.namespace, obj.kind, obj.metadata.name)


def reference_of(namespace: str, kind: str, name: str) -> str:
    """The namespace ``default`` is left out."""
    return ("" if namespace in ("", "default") else f"{namespace}/") + f"{kind.lower()}/{name}"


def find(
    text: str, objects: Iterable[Any], table: ResourceTable, what: str, others: Iterable[str] = ()
) -> Any:
    """The object that a text names. The kind can be any of kubectl's names for it, and the namespace may be missing
    if that is not ambiguous.

    Raises LookupError, which calls the objects ``what``, and suggests the nearest of their names and of ``others``.
    """
    known = {reference(obj): obj for obj in objects}
    parts = text.split("/")
    if len(parts) > 1 and (rows := table.resolve(parts[-2].lower().partition(".")[0])):
        parts[-2] = rows[0].kind.lower()
    wanted = "/".join(parts)
    if (exact := wanted.removeprefix("default/")) in known:
        return known[exact]
    found = [name for name in known if name.endswith(f"/{wanted}")]
    if len(found) > 1:
        raise LookupError(f"{text} is ambiguous: write one of {listed(found)}")
    if found:
        return known[found[0]]
    raise LookupError(f"there is no {what} {text}: {nearest(wanted, [*known, *others])}")


def nearest(text: str, names: Sequence[str]) -> str:
    """A hint for a name that is not among these. Only as many of their last parts are compared as the text has."""
    tails = {"/".join(name.split("/")[-1 - text.count("/") :]): name for name in reversed(names)}
    if near := get_close_matches(text, tails, 1):
        return f"did you mean {tails[near[0]]}?"
    return f"the choices are {listed(names)}" if names else "the scenario has none"


def listed(names: Sequence[str]) -> str:
    more = f" and {len(names) - _LISTED:,} more" if len(names) > _LISTED else ""
    return ", ".join(names[:_LISTED]) + more
