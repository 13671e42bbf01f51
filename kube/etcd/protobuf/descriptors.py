"""The classes of etcd's messages, made from tables of names and numbers.

``fields.tsv`` is written by ``scripts.generate_etcd_messages``. ``concurrency.tsv`` (the lock, election and
health services) is kept by hand, after etcd's documentation of ``v3lockpb`` and ``v3electionpb`` and that of
``grpc.health.v1``. Columns are separated by tabs:

- ``message`` NAME
- ``field`` MESSAGE NAME NUMBER LABEL TYPE ONEOF: LABEL is ``one`` or ``many``; TYPE is a scalar's name or, with a dot, that of a message or
  an enum; ONEOF is ``-`` for a field that belongs to none
- ``value`` ENUM NAME NUMBER
- ``method`` SERVICE NAME REQUEST RESPONSE STREAMS: STREAMS is ``none``, ``request``, ``response`` or ``both``

The classes live in a descriptor pool of their own. Another package of the same process, such as aetcd or
etcd3, may register etcd's file names in the default pool, which takes each name once.
"""

from functools import cache
from importlib.resources import files as resources
from typing import Final

from msgspec import Struct

from kube.etcd.protobuf.extra import MESSAGES, require_etcd_extra

require_etcd_extra(MESSAGES)

from google.protobuf import descriptor_pb2, descriptor_pool, message_factory  # noqa: E402  # see require_etcd_extra
from google.protobuf.message import Message  # noqa: E402  # as above

TABLES: Final = ("fields.tsv", "concurrency.tsv")
Field: Final = descriptor_pb2.FieldDescriptorProto
SCALARS: Final = {
    "double": Field.TYPE_DOUBLE,
    "int64": Field.TYPE_INT64,
    "uint64": Field.TYPE_UINT64,
    "int32": Field.TYPE_INT32,
    "uint32": Field.TYPE_UINT32,
    "bool": Field.TYPE_BOOL,
    "string": Field.TYPE_STRING,
    "bytes": Field.TYPE_BYTES,
}
STREAMS: Final = ("none", "request", "response", "both")


class Method(Struct, frozen=True):
    """A method of a service. ``path`` is its name in HTTP/2: ``/etcdserverpb.KV/Range``."""

    service: str
    name: str
    request: type[Message]
    response: type[Message]
    streams_requests: bool
    streams_responses: bool

    @property
    def path(self) -> str:
        return f"/{self.service}/{self.name}"


def package_of(name: str) -> str:
    """The part of a message's or an enum's name before the first capital.

    >>> package_of("etcdserverpb.RangeRequest.SortOrder")
    'etcdserverpb'
    """
    parts = name.split(".")
    return ".".join(parts[: next(index for index, part in enumerate(parts) if part[0].isupper())])


def describe(text: str) -> dict[str, descriptor_pb2.FileDescriptorProto]:
    """A file for each package in a table, as protoc would describe it. Raises ValueError for a row of no kind."""
    rows = [line.split("\t") for line in text.splitlines() if line and not line.startswith("#")]
    enums = {cells[1] for cells in rows if cells[0] == "value"}
    files: dict[str, descriptor_pb2.FileDescriptorProto] = {}
    made: dict[str, descriptor_pb2.DescriptorProto] = {}
    made_enums: dict[str, descriptor_pb2.EnumDescriptorProto] = {}
    services: dict[str, descriptor_pb2.ServiceDescriptorProto] = {}
    for cells in rows:
        name = cells[1]
        package = package_of(name)
        if package not in files:
            files[package] = descriptor_pb2.FileDescriptorProto(
                name=f"kube/{package}", package=package, syntax="proto3"
            )
        file = files[package]
        used: tuple[str, ...] = ()
        match cells:
            case ["message", _]:
                made[name] = file.message_type.add(name=name.removeprefix(f"{package}."))
            case ["field", _, field, number, label, kind, oneof]:
                _add_field(made[name], field, int(number), label, kind, oneof, is_enum=kind in enums)
                used = (kind,) if "." in kind else ()
            case ["value", _, value, number]:
                if name not in made_enums:
                    owner, _, short = name.rpartition(".")
                    made_enums[name] = made.get(owner, file).enum_type.add(name=short)
                made_enums[name].value.add(name=value, number=int(number))
            case ["method", _, method, request, response, streams]:
                if name not in services:
                    services[name] = file.service.add(name=name.rpartition(".")[2])
                flags = STREAMS.index(streams)
                services[name].method.add(
                    name=method,
                    input_type=f".{request}",
                    output_type=f".{response}",
                    client_streaming=bool(flags & 1),
                    server_streaming=bool(flags & 2),
                )
                used = (request, response)
            case _:
                raise ValueError(f"not a row of a table: {cells}")
        for each in map(package_of, used):
            if each != package and f"kube/{each}" not in file.dependency:
                file.dependency.append(f"kube/{each}")
    return files


def _add_field(  # noqa: PLR0917  # the columns of a row
    message: descriptor_pb2.DescriptorProto,
    name: str,
    number: int,
    label: str,
    kind: str,
    oneof: str,
    *,
    is_enum: bool,
) -> None:
    field = message.field.add(name=name, number=number)
    field.label = Field.LABEL_REPEATED if label == "many" else Field.LABEL_OPTIONAL
    if "." in kind:
        field.type = Field.TYPE_ENUM if is_enum else Field.TYPE_MESSAGE
        field.type_name = f".{kind}"
    else:
        field.type = SCALARS[kind]
    if oneof != "-":
        names = [each.name for each in message.oneof_decl]
        if oneof not in names:
            message.oneof_decl.add(name=oneof)
            names.append(oneof)
        field.oneof_index = names.index(oneof)


@cache
def _files() -> dict[str, descriptor_pb2.FileDescriptorProto]:
    folder = resources("kube.etcd.protobuf")
    return describe("".join((folder / table).read_text("utf-8") for table in TABLES))


@cache
def _classes() -> dict[str, type[Message]]:
    """By full name."""
    files, pool = _files(), descriptor_pool.DescriptorPool()
    added: dict[str, None] = {}

    def add(package: str) -> None:
        if package not in added:
            added[package] = None
            for each in files[package].dependency:
                add(each.removeprefix("kube/"))
            pool.AddSerializedFile(files[package].SerializeToString())

    for package in files:
        add(package)
    names = [f"{package}.{message.name}" for package, file in files.items() for message in file.message_type]
    return {name: message_factory.GetMessageClass(pool.FindMessageTypeByName(name)) for name in names}


def message_classes() -> dict[str, type[Message]]:
    """By the name without the package, which no two messages share."""
    return {name.rpartition(".")[2]: kind for name, kind in _classes().items()}


@cache
def methods() -> dict[str, Method]:
    classes = _classes()
    found = [
        Method(
            f"{package}.{service.name}",
            row.name,
            classes[row.input_type[1:]],
            classes[row.output_type[1:]],
            row.client_streaming,
            row.server_streaming,
        )
        for package, file in _files().items()
        for service in file.service
        for row in service.method
    ]
    return {method.path: method for method in found}
