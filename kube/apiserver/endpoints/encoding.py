"""Answers as bytes, in the negotiated format.

All readers share an object's JSON. A list is assembled from the bytes of its objects instead of encoding them
again. Long lists are made in pieces, so that other work can continue in between.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from itertools import chain
from typing import TYPE_CHECKING, Any, Final

import msgspec

from kube.api import protobuf
from kube.api.printers.registry import printer_for
from kube.api.resources import FOLDERS, Resource
from kube.apimachinery.json.text import parse
from kube.apimachinery.meta.v1 import ListMeta, Status
from kube.apimachinery.serializer import encode
from kube.apiserver.endpoints.negotiation import PLAIN, Representation, no_list_is_metadata
from kube.apiserver.endpoints.tables import META_GROUP, TableMaker, partial_metadata, printer_of_list
from kube.apiserver.http.messages import Piece
from kube.apiserver.registry.rest import ObjectResult, Result, StatusResult
from kube.apiserver.storage.interface import Entry, ListResult
from kube.base.checkpoints import checkpoint
from kube.base.cost import load, spend
from kube.base.offload import offload
from kube.base.on_demand import OnDemand

if TYPE_CHECKING:
    from kube.apimachinery.yaml import writer as yaml_writer
    from kube.apiserver.audit.events import Record
else:
    yaml_writer = OnDemand("kube.apimachinery.yaml.writer")

Body = bytes | Iterator[Piece]

PIECE: Final = 256 * 1024
"""Bytes of one piece of a long answer, which takes at most a few milliseconds."""
_YAML_WORK: Final = 5
"""The units of `kube.base.cost` that a byte of JSON takes to become YAML."""
_YAML_AT_ONCE: Final = 128 * 1024
"""The most bytes of JSON that are given to the writer of YAML at once, if the object can be divided."""
_MEMBERS: Final = 1000
"""The number of members of a portion of a large object."""
_SHORT_KEY: Final = 100
"""Longer keys have another syntax."""
_YAML_PIECE: Final = 12 * 1024
"""Bytes of JSON that become YAML in one turn of the event loop."""
_PROTOBUF_BYTES: Final = 2
"""The bytes of JSON whose object becomes protobuf in one unit of `kube.base.cost`."""
_PROTOBUF_PIECE: Final = 64 * 1024
"""Bytes of JSON that become protobuf in one turn of the event loop."""
_ITEM: Final = 4 * 1024
"""The assumed size of an item that is not stored in its present form."""


class _List(msgspec.Struct, frozen=True, rename={"api_version": "apiVersion"}):
    """A list without its items."""

    kind: str
    api_version: str
    metadata: ListMeta | dict[str, Any]
    items: tuple[Any, ...] = ()


def encode_result(result: Result, resource: Resource, form: Representation, include: str, now: float) -> Body:
    """`include` is the content of table rows, `now` wall seconds since the epoch. Raises ApiError 406."""
    match result:
        case ObjectResult():
            return _encode_object(result, resource, form, include, now)
        case ListResult():
            return _encode_list(result, resource, form, include, now)
        case StatusResult():
            return encode_document(result.encoded, form)


async def audited_document(
    record: "Record",
    result: Result,
    resource: Resource,
    form: Representation = PLAIN,
    *,
    include: str = "",
    now: float = 0.0,
) -> Status | msgspec.Raw | None:
    """What an audit event needs of a result. It has objects in JSON, whichever format the client gets."""
    if isinstance(result, StatusResult):
        return result.status
    if not record.shows_answer:
        return None
    as_json = msgspec.structs.replace(form, media="json", pretty=False)
    body = await offload(encode_result, result, resource, as_json, include, now)
    if isinstance(body, bytes):
        return await record.shown(body)
    pieces = []
    for piece in body:
        pieces.append(piece if isinstance(piece, bytes) else await offload(piece))
        await checkpoint()
    return await record.shown(b"".join(pieces))


def encode_status(status: Status, form: Representation) -> bytes:
    return encode_document(encode(status), form)


def encode_document(document: bytes, form: Representation) -> bytes:
    """An object in JSON, indented or converted to another format if that is wanted."""
    if form.media == "yaml":
        return to_yaml(document)
    if form.media == "protobuf":
        spend(len(document))
        return protobuf.json_to_protobuf(document)
    return msgspec.json.format(document, indent=2) + b"\n" if form.pretty else document + b"\n"


def to_yaml(document: bytes) -> bytes:
    """YAML as sigs.k8s.io/yaml writes it: block style, sorted keys."""
    spend(_YAML_WORK * len(document))
    load("kube.apimachinery.yaml.writer")
    tree = parse(document)
    if len(document) <= _YAML_AT_ONCE or not isinstance(tree, dict):
        return _dumped(tree)
    return b"".join(_yaml_portions(tree))


def _yaml_portions(tree: dict[str, Any]) -> Iterator[bytes]:
    """The fields of a large object, and the members of a large field in portions.

    The writer needs fifty times as much memory as the text has.
    """
    for key in sorted(tree):
        value = tree[key]
        if not isinstance(value, dict | list) or len(value) <= _MEMBERS or len(key) > _SHORT_KEY:
            yield _dumped({key: value})
            continue
        members = sorted(value) if isinstance(value, dict) else value
        for start in range(0, len(members), _MEMBERS):
            portion = members[start : start + _MEMBERS]
            text = _dumped(
                {key: {name: value[name] for name in portion} if isinstance(value, dict) else portion}
            )
            yield text[text.index(b"\n") + 1 :] if start else text


def _dumped(tree: Any) -> bytes:
    return yaml_writer.write(tree).encode()


def _encode_object(
    result: ObjectResult, resource: Resource, form: Representation, include: str, now: float
) -> bytes:
    if form.is_plain_json:
        return result.encoded + b"\n"
    obj = result.object
    if form.transform == "Table":
        printer = resource.printer if obj.kind == resource.kind else printer_for(*_group_kind(obj))
        maker = TableMaker(printer, include, form.version)
        return encode_document(encode(maker.of_object(obj, None, now)), form)
    if form.transform == "PartialObjectMetadata":
        return encode_document(encode(partial_metadata(obj, f"{META_GROUP}/{form.version}")), form)
    if form.transform:
        raise no_list_is_metadata(list_wanted=True, kind=_go_type(resource, obj.kind, "Unstructured"))
    if form.media == "protobuf":
        stored = 0 if result.entry is None else result.entry.size
        spend((stored or len(result.encoded)) // _PROTOBUF_BYTES)
        return protobuf.envelope(obj.api_version, obj.kind, protobuf.message(obj))
    return encode_document(result.encoded, form)


def _go_type(resource: Resource, kind: str, custom: str) -> str:
    """The name of upstream's internal type, which one message contains."""
    if resource.is_custom:
        return f"unstructured.{custom}"
    return f"{FOLDERS.get(resource.group, resource.group)}.{kind}"


def _group_kind(obj: Any) -> tuple[str, str]:
    group, slash, _ = obj.api_version.partition("/")
    return (group if slash else "", obj.kind)


def _encode_list(
    result: ListResult, resource: Resource, form: Representation, include: str, now: float
) -> Body:
    metadata = ListMeta(
        resource_version=result.resource_version,
        continue_=result.continue_,
        remaining_item_count=result.remaining,
    )
    entries = result.entries
    if form.transform == "Table" and not entries:
        table = TableMaker(resource.printer, include, form.version).of_nothing(metadata)
        return encode_document(encode(table), form)
    head, item = _list_parts(resource, form, include, now, metadata, entries=entries)
    if form.media == "protobuf":
        if form.transform:
            version = f"{META_GROUP}/{form.version}"
            return _protobuf_list(
                head, entries, lambda entry: protobuf.message(partial_metadata(entry.object, version))
            )
        return _protobuf_list(head, entries, protobuf_item)
    if form.media == "yaml":
        load("kube.apimachinery.yaml.writer")
        return _yaml_list(head, entries, item)
    if form.pretty:
        return _pretty_list(head, entries, item)
    if form.transform or not entries:
        pieces = _json_list(head, entries, item)
    else:
        pieces = _stored_list(head, entries, 1 if resource.is_custom else len(type_prefix(resource)))
    first = next(pieces)
    return first if first.endswith(b"\n") else chain((first,), pieces)


def _list_parts(
    resource: Resource,
    form: Representation,
    include: str,
    now: float,
    metadata: ListMeta,
    *,
    entries: Sequence[Entry],
) -> tuple[bytes, Callable[[Entry], bytes]]:
    """The JSON of the list without items, which ends in `[]}`, and a function that makes an item's JSON."""
    match form.transform:
        case "Table":
            maker = TableMaker(printer_of_list(resource.printer, entries), include, form.version)
            return encode(maker.head(metadata)), lambda entry: encode(maker.entry_row(entry, now))
        case "PartialObjectMetadataList":
            version = f"{META_GROUP}/{form.version}"
            head = _List("PartialObjectMetadataList", version, metadata)
            return encode(head), lambda entry: encode(partial_metadata(entry.object, version))
        case "":
            if resource.is_custom:  # its items keep their kind and apiVersion, and `continue` is never absent
                always = {"continue": "", **msgspec.to_builtins(metadata)}
                head = _List(resource.list_kind, resource.api_version, always)
                return encode(head), lambda entry: entry.encoded
            head = _List(resource.list_kind, resource.api_version, metadata)
            skip = len(type_prefix(resource)) - 1
            return encode(head), lambda entry: b"{" + entry.encoded[skip + 1 :]
        case _:
            raise no_list_is_metadata(
                list_wanted=False, kind=_go_type(resource, resource.list_kind, "UnstructuredList")
            )


def protobuf_item(entry: Entry) -> bytes:
    """An object's protobuf message, which all readers and watches share."""
    return entry.view(_message, _message)


def _message(entry: Entry) -> bytes:
    return protobuf.message(entry.object)


def _protobuf_list(
    head: bytes, entries: Sequence[Entry], message: Callable[[Entry], bytes]
) -> Iterator[Piece]:
    """A list begins with its size, so all items are made before the first piece. The pieces are empty until then."""
    made: dict[int, bytes] = {}

    def make(number: int, batch: Sequence[Entry]) -> bytes:
        spend(sum(map(_size, batch)) // _PROTOBUF_BYTES)
        made[number] = b"".join(map(protobuf.list_item, map(message, batch)))
        return b""

    for number, batch in enumerate(_batches(entries, _PROTOBUF_PIECE)):
        yield partial(make, number, batch)
    before, after = protobuf.around_items(head, sum(map(len, made.values())))
    yield from _in_pieces((before, *made.values(), after))


def _size(entry: Entry) -> int:
    """The approximate size of an entry in JSON."""
    return entry.size or _ITEM


def _batches(entries: Sequence[Entry], limit: int) -> Iterator[Sequence[Entry]]:
    """Divides the entries into batches of at most ``limit`` bytes. An entry that is larger has a batch of its own."""
    start = size = 0
    for at, entry in enumerate(entries):
        size += _size(entry)
        if size > limit and at > start:
            yield entries[start:at]
            start, size = at, _size(entry)
    if start < len(entries):
        yield entries[start:]


def _in_pieces(parts: Iterable[bytes]) -> Iterator[bytes]:
    """Joins short parts."""
    joined: list[bytes] = []
    size = 0
    for part in parts:
        joined.append(part)
        size += len(part)
        if size >= PIECE:
            yield b"".join(joined)
            joined.clear()
            size = 0
    yield b"".join(joined)


def type_prefix(resource: Resource) -> bytes:
    """The beginning of every object's JSON. Items of lists leave it out, except for the brace."""
    return b'{"kind":%b,"apiVersion":%b,' % (encode(resource.kind), encode(resource.api_version))


def _json_list(head: bytes, entries: Sequence[Entry], item: Callable[[Entry], bytes]) -> Iterator[bytes]:
    """`head` ends in an empty array and a brace; the items go into the array. Only the last piece ends a line."""
    before, left = head[:-2], len(entries)
    for batch in _batches(entries, PIECE):
        left -= len(batch)
        yield b"".join((before, b",".join(map(item, batch)), b"," if left else b"]}\n"))
        before = b""
    if not entries:
        yield head + b"\n"


def _stored_list(head: bytes, entries: Sequence[Entry], start: int) -> Iterator[bytes]:
    """The same for at least one whole object, whose JSON counts from `start` on. Copying each one only once saves a quarter
    of the time of a list of pods.
    """
    parts: list[bytes | memoryview] = []
    before, size = head[:-2] + b"{", 0
    for entry in entries:
        if size >= PIECE:
            yield b"".join(parts)
            parts, size = [], 0
        beginning, version, rest = entry.parts(start)
        parts += before, beginning, version, rest
        before, size = b",{", size + len(rest)
    yield b"".join((*parts, b"]}\n"))


def _pretty_list(head: bytes, entries: Sequence[Entry], item: Callable[[Entry], bytes]) -> Iterator[Piece]:
    """An indented list. Its items are indented in batches, inside of a list without other fields."""
    array = head[head.rindex(b',"') + 1 : -2]  # `"items":[` or `"rows":[`
    around = msgspec.json.format(b"{%b0]}" % array, indent=2)
    opening, closing = around.split(b"0")
    separator = opening.removeprefix(b"{")
    empty = msgspec.json.format(head, indent=2)
    if not entries:
        yield empty + b"\n"
        return
    yield empty[: empty.rindex(b",") + 1]
    for batch in _batches(entries, PIECE):
        document = b"{%b%b]}" % (array, b",".join(map(item, batch)))
        yield separator + msgspec.json.format(document, indent=2)[len(opening) : -len(closing)]
        separator = b"," + opening[opening.rindex(b"\n") :]
    yield closing + b"\n"


def _yaml_list(head: bytes, entries: Sequence[Entry], item: Callable[[Entry], bytes]) -> Iterator[Piece]:
    """One document with sorted keys, so the array of items comes between the other fields."""
    outer = msgspec.json.decode(head)
    array = "rows" if "rows" in outer else "items"
    before = {key: value for key, value in outer.items() if key < array}
    after = {key: value for key, value in outer.items() if key > array}
    yield to_yaml(encode(before)) + f"{array}:{'' if entries else ' []'}\n".encode()
    for batch in _batches(entries, _YAML_PIECE):
        yield partial(to_yaml, b"[%b]" % b",".join(map(item, batch)))
    if after:
        yield to_yaml(encode(after))
