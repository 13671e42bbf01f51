"""Writes the objects of a manifest. All objects are validated before the first one is written."""

from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any, Final
from weakref import WeakKeyDictionary

from kube.api.resources import Resource
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.apimachinery.errors import ApiError, ConflictError, bad_request
from kube.client.classes import codec
from kube.client.namespaces import get_own_namespace, require_same_namespace
from kube.sdk.crd.replacement import require_all_fields
from kube.sdk.sources import KINDS_APPLIED_FIRST, ManifestItem

Decode = Callable[[ManifestItem], Awaitable[tuple[Any, ApiError | None]]]
"""Decodes a manifest item into (typed object, error or None). The error reports unknown fields. Raise it only
if the server rejects those fields too.
"""
Write = Callable[[ManifestItem, Any, bool], Awaitable[Any]]
"""Writes one object. The arguments are the manifest item, its typed object and the dry-run flag."""
_REJECTED_ITEMS: Final[WeakKeyDictionary[ApiError, ManifestItem]] = WeakKeyDictionary()


def find_rejected_item(error: ApiError) -> ManifestItem | None:
    """Returns the item for which ``apply`` got this error from the server."""
    return _REJECTED_ITEMS.get(error)


async def apply(
    source: Iterable[ManifestItem],
    decode: Decode,
    patch: Callable[..., Awaitable[Any]],
    namespace: str | None,
    *,
    dry_run: bool,
) -> tuple[Any, ...]:
    """Implements ``Client.apply``. ``patch`` is ``Client.patch`` with the server-side apply options already bound."""

    async def write(item: ManifestItem, obj: Any, dry_run: bool) -> Any:
        if not obj.metadata.name:
            raise bad_request(f"a {obj.kind} has no metadata.name: only create can generate one")
        metadata = {key: value for key, value in item.tree["metadata"].items() if key != "managedFields"}
        body = {**item.tree, "metadata": metadata}
        try:
            return await patch(obj, body, namespace=namespace, dry_run=dry_run)
        except ApiError as error:
            if isinstance(error, ConflictError) and error.has_cause("FieldManagerConflict"):
                error.add_note(f"pass force=True to take these fields of {obj!r}")
            _REJECTED_ITEMS[error] = item
            raise

    items = list(source)
    order = sorted(range(len(items)), key=lambda index: items[index].type not in KINDS_APPLIED_FIRST)
    written = await validate_and_write_items(
        [items[index] for index in order], decode, write, dry_run=dry_run
    )
    return tuple(obj for _, obj in sorted(zip(order, written, strict=True)))


async def require_namespace(
    resolve: Callable[[str, str], Awaitable[Resource]], items: Sequence[ManifestItem], namespace: str | None
) -> None:
    """Raises ApiError (400) if an item of a namespaced kind names another namespace than the call."""
    if not namespace:
        return
    for item in items:
        own = get_own_namespace(item.tree)
        if own not in ("", namespace) and await _is_namespaced(resolve, item, items):
            require_same_namespace(item.type[1], namespace, own)


async def _is_namespaced(
    resolve: Callable[[str, str], Awaitable[Resource]], item: ManifestItem, items: Sequence[ManifestItem]
) -> bool:
    """The server does not know a kind yet whose CRD is among ``items``."""
    api_version, kind = item.type
    for each in items:
        match each.tree:
            case {
                "kind": "CustomResourceDefinition",
                "spec": {"group": group, "names": {"kind": defined}, "scope": scope},
            } if (group, defined) == (api_version.rpartition("/")[0], kind):
                return bool(scope == "Namespaced")
    try:
        return (await resolve(api_version, kind)).namespaced
    except LookupError:  # decoding the item reports this, with its line number
        return False


async def require_complete_classes(get: Callable[..., Awaitable[Any]], items: Sequence[ManifestItem]) -> None:
    """Raises ApiError (400) if the CRD of a class lacks a field of the CRD that it would replace. ``get`` is ``Client.get``."""
    for index, item in enumerate(items):
        if not item.is_crd_of_class:
            continue
        for earlier in items[:index]:
            if earlier.type == item.type:
                require_all_fields(item.tree, earlier.tree)
        try:
            stored = await get(item.tree, missing_ok=True)
        except ApiError as error:
            if error.code == 403:  # a client may be allowed to apply CRDs, but not to read them
                continue
            raise
        if stored is not None:
            require_all_fields(item.tree, stored)


async def validate_and_write_items(
    items: Sequence[ManifestItem], decode: Decode, write: Write, *, dry_run: bool
) -> list[Any]:
    """Validates all items and then writes them. Custom resources whose CRD is among the items are validated
    only after the CRD is written.
    """
    defined: set[tuple[str, str]] = set()
    checked = []
    for item in items:
        obj, unknown = (None, None) if item.type in defined else await decode(item)
        checked.append(obj)
        if unknown is not None:
            # Send a dry run to see whether the server rejects the unknown fields too. Ignore any other error,
            # because the object's namespace, for example, may not have been created yet.
            with translate_unknown_field_error(unknown, suppress_others=True):
                await write(item, obj, True)
        if isinstance(obj, CustomResourceDefinition) and not dry_run:
            versions = (each.name for each in obj.spec.versions if each.served)
            defined |= {(f"{obj.spec.group}/{each}", obj.spec.names.kind) for each in versions}
    return [
        convert_result(item, await write(item, obj or (await decode(item))[0], dry_run))
        for item, obj in zip(items, checked, strict=True)
    ]


def convert_result(item: ManifestItem, written: Any) -> Any:
    """Returns the server's response in the class that the item was given as."""
    return written if item.cls is None else codec.decode(item.cls, written)


@contextmanager
def translate_unknown_field_error(unknown: ApiError, *, suppress_others: bool = False) -> Iterator[None]:
    """Replaces the server's unknown-field error with the more helpful ``unknown``, which has a line number
    and suggests a field name.
    """
    try:
        yield
    except ApiError as error:
        if "unknown field" in error.message or "field not declared in schema" in error.message:
            raise unknown from error
        if not suppress_others:
            raise
