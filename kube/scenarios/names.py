"""Object references in scenarios: ``deployment/web``, or ``shop/deployment/web`` with a namespace. Does no I/O."""

from collections.abc import Iterable, Sequence
from typing import Any, Final

from kube.api.resources import ResourceTable
from kube.base.spelling import find_nearest_name

_MAX_LISTED_NAMES: Final = 5


def object_reference(obj: Any) -> str:
    return format_reference(obj.metadata.namespace, obj.kind, obj.metadata.name)


def format_reference(namespace: str, kind: str, name: str) -> str:
    """Returns ``namespace/kind/name``, omitting the ``default`` namespace."""
    return ("" if namespace in ("", "default") else f"{namespace}/") + f"{kind.lower()}/{name}"


def find_object_by_reference(
    text: str, objects: Iterable[Any], table: ResourceTable, what: str, others: Iterable[str] = ()
) -> Any:
    """Returns the object that ``text`` names, such as ``shop/deployment/web`` or ``deploy/web``.

    Raises LookupError unless exactly one object matches. ``what`` is the noun for the error message.
    ``others`` holds more names that the message may suggest.
    """
    known = {object_reference(obj): obj for obj in objects}
    parts = text.split("/")
    if len(parts) > 1 and (rows := table.resolve(parts[-2].lower().partition(".")[0])):
        parts[-2] = rows[0].kind.lower()
    wanted = "/".join(parts)
    if (exact := wanted.removeprefix("default/")) in known:
        return known[exact]
    found = [name for name in known if name.endswith(f"/{wanted}")]
    if len(found) > 1:
        raise LookupError(f"{text} is ambiguous: write one of {format_name_list(found)}")
    if found:
        return known[found[0]]
    raise LookupError(f"there is no {what} {text}: {did_you_mean_hint(wanted, [*known, *others])}")


def did_you_mean_hint(text: str, names: Sequence[str]) -> str:
    """Returns a "did you mean" hint with the entry of ``names`` that is closest to ``text``. Names have the
    form ``namespace/kind/name``, and only the parts that ``text`` has are compared.
    """
    tails = {"/".join(name.split("/")[-1 - text.count("/") :]): name for name in reversed(names)}
    if near := find_nearest_name(text, tails):
        return f"did you mean {tails[near]}?"
    return f"the choices are {format_name_list(names)}" if names else "the scenario has none"


def format_name_list(names: Sequence[str]) -> str:
    more = f" and {len(names) - _MAX_LISTED_NAMES:,} more" if len(names) > _MAX_LISTED_NAMES else ""
    return ", ".join(names[:_MAX_LISTED_NAMES]) + more
