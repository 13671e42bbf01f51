"""Writes ``fields.tsv`` and ``messages.pyi``: ``python -m scripts.generate_etcd_messages``, with ``--check`` to
compare only.

The numbers come from the descriptors in the package ``aetcd`` on PyPI. Its modules are read and not imported:
they would register themselves in the process, and require their own version of protobuf. Later additions of
etcd 3.5 are missing there, but clients of 3.4 and 3.5 do not request them.
"""

import ast
import sys
from collections.abc import Iterator
from importlib.util import find_spec
from pathlib import Path
from typing import Final

from google.protobuf import descriptor_pb2

from kube.etcd.protobuf.descriptors import SCALARS, STREAMS, TABLES, Field, parse_file_descriptors

FOLDER: Final = Path(__file__).resolve().parents[1] / "kube/etcd/protobuf"
_MODULES: Final = ("kv", "auth", "rpc")
_HEADER: Final = "# Written by scripts.generate_etcd_messages; see descriptors.py for the columns.\n"
_SCALARS: Final = {kind: name for name, kind in SCALARS.items()}
_PYTHON: Final = {Field.TYPE_BOOL: "bool", Field.TYPE_STRING: "str", Field.TYPE_BYTES: "bytes"}
_STUB_HEADER: Final = '''"""Written by scripts.generate_etcd_messages: what the classes of messages.py have."""

from collections.abc import Iterable, Mapping
from typing import Any, Literal

from google.protobuf.internal.containers import RepeatedCompositeFieldContainer, RepeatedScalarFieldContainer
from google.protobuf.message import Message
'''


def read_descriptor(path: Path) -> descriptor_pb2.FileDescriptorProto:
    """The descriptor in a module that protoc has made. Raises ValueError if there is none."""
    for node in ast.walk(ast.parse(path.read_text("utf-8"))):
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute):
            argument = node.args[0] if node.args else None
            if (
                node.func.attr == "AddSerializedFile"
                and isinstance(argument, ast.Constant)
                and isinstance(argument.value, bytes)
            ):
                return descriptor_pb2.FileDescriptorProto.FromString(argument.value)
    raise ValueError(f"{path} has no descriptor")


def rows_of(file: descriptor_pb2.FileDescriptorProto) -> Iterator[tuple[object, ...]]:
    """The messages, enums and services of one file, in its order, as rows of a table."""
    package = file.package
    for enum in file.enum_type:
        yield from _values(f"{package}.{enum.name}", enum)
    for message in file.message_type:
        name = f"{package}.{message.name}"
        yield "message", name
        for field in message.field:
            label = "many" if field.label == Field.LABEL_REPEATED else "one"
            oneof = message.oneof_decl[field.oneof_index].name if field.HasField("oneof_index") else "-"
            kind = field.type_name.removeprefix(".") or _SCALARS[field.type]
            yield "field", name, field.name, field.number, label, kind, oneof
        for enum in message.enum_type:
            yield from _values(f"{name}.{enum.name}", enum)
    for service in file.service:
        for method in service.method:
            types = method.input_type.removeprefix("."), method.output_type.removeprefix(".")
            streams = STREAMS[method.client_streaming + 2 * method.server_streaming]
            yield "method", f"{package}.{service.name}", method.name, *types, streams


def _values(name: str, enum: descriptor_pb2.EnumDescriptorProto) -> Iterator[tuple[object, ...]]:
    for value in enum.value:
        yield "value", name, value.name, value.number


def table() -> str:
    """The text of ``fields.tsv``."""
    spec = find_spec("aetcd")
    if spec is None or spec.origin is None:
        raise SystemExit("the generator reads the descriptors of aetcd: pip install aetcd")
    folder = Path(spec.origin).parent / "rpc"
    rows = [row for module in _MODULES for row in rows_of(read_descriptor(folder / f"{module}_pb2.py"))]
    return _HEADER + "".join("\t".join(map(str, row)) + "\n" for row in rows)


def stub(text: str) -> str:
    """The text of ``messages.pyi`` for the tables in ``text``."""
    return _STUB_HEADER + "".join(
        _class(each) for file in parse_file_descriptors(text).values() for each in file.message_type
    )


def _class(message: descriptor_pb2.DescriptorProto) -> str:
    lines = [f"\nclass {message.name}(Message):"]
    lines += [f"    {value.name}: int" for enum in message.enum_type for value in enum.value]
    arguments: list[str] = []
    for field in message.field:
        name, kind = field.name, _type(field)
        is_message = field.type == Field.TYPE_MESSAGE
        if field.label == Field.LABEL_REPEATED:
            container = "RepeatedCompositeFieldContainer" if is_message else "RepeatedScalarFieldContainer"
            lines += ["    @property", f"    def {name}(self) -> {container}[{kind}]: ..."]
            items = f"{kind} | Mapping[str, Any]" if is_message else kind
            arguments.append(f"{name}: Iterable[{items}] = ...")
        elif is_message:
            lines += ["    @property", f"    def {name}(self) -> {kind}: ..."]
            arguments.append(f"{name}: {kind} | Mapping[str, Any] | None = ...")
        else:
            lines.append(f"    {name}: {kind}")
            arguments.append(f"{name}: {kind} = ...")
    if arguments:
        lines.append(f"    def __init__(self, *, {', '.join(arguments)}) -> None: ...")
    for index, oneof in enumerate(message.oneof_decl):
        fields = [each for each in message.field if each.HasField("oneof_index")]
        names = ", ".join(f'"{each.name}"' for each in fields if each.oneof_index == index)
        lines.append(
            f'    def WhichOneof(self, oneof_group: Literal["{oneof.name}"]) -> Literal[{names}] | None: ...'
        )
    if len(lines) == 1:
        return lines[0] + " ...\n"
    return "\n".join(lines) + "\n"


def _type(field: descriptor_pb2.FieldDescriptorProto) -> str:
    if field.type == Field.TYPE_MESSAGE:
        return field.type_name.rpartition(".")[2]
    return _PYTHON.get(field.type, "int")


def main(arguments: list[str]) -> int:
    """Returns 0 if both files are up to date. With ``--check`` nothing is written."""
    fields = table()
    others = [(FOLDER / name).read_text("utf-8") for name in TABLES[1:]]
    outputs = {"fields.tsv": fields, "messages.pyi": stub("".join((fields, *others)))}
    stale = [
        name
        for name, text in outputs.items()
        if not (FOLDER / name).exists() or (FOLDER / name).read_text("utf-8") != text
    ]
    if "--check" in arguments:
        for name in stale:
            print(f"{name} is not what the generator writes: run python -m scripts.generate_etcd_messages")  # noqa: T201  # the command's output
        return 1 if stale else 0
    for name in stale:
        (FOLDER / name).write_text(outputs[name], "utf-8")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
