"""Small inputs that expand, unpack or nest, and the readers that get them.

``python -m tests.integration.bombs READER`` feeds one reader under limits of memory and processor time, and prints each
input that ends otherwise than with a result or the reader's own error.
"""

import asyncio
import gzip
import io
import json
import os
import subprocess
import sys
import tarfile
import tempfile
import zlib
from collections.abc import Callable, Iterator
from contextlib import aclosing, suppress
from pathlib import Path
from typing import Any

from aiohttp import web

from kube import ApiError, Cluster
from kube.api.resources import BUILTIN, ResourceTable
from kube.apimachinery.config_files import ConfigFile, ConfigFileError
from kube.apimachinery.regexp import RegexpError, compile_regexp
from kube.client import manifest
from kube.client.http.codec import HTTPRequest
from kube.client.http.transport import HTTPTransport
from kube.client.interface import ApiRequest
from kube.client.kubeconfig import kubeconfig
from kube.client.kubeconfig.connection import Connection
from kube.cri.images import unpack
from kube.cri.images.archive import open_archive
from kube.cri.images.documents import ImageError
from kube.etcd.backup.bolt.pages import BRANCH, BRANCH_ELEMENT, LEAF, LEAF_ELEMENT, PAGE
from kube.etcd.backup.bolt.reader import read_newest_meta_page
from kube.etcd.backup.file import BackupError, backup_status, encode_backup, read_backup
from kube.scenarios.inputs import reader, trace
from kube.sdk import sources
from kube.snapshots import contents
from kube.snapshots.snapshot import Snapshot, SnapshotError
from kube.store.raft.storage import MemoryStorage

MAX_GROWTH = 200 << 20
"""How far the peak of the resident memory may grow."""
_MAX_MAPPED = 3 << 30
_MAX_SECONDS = 60

Inputs = Iterator[tuple[str, bytes]]
HEAD = b"apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n"


def documents() -> Inputs:
    yield "aliases of a long string", HEAD + b"data: [&t " + b"x" * 100_000 + b", *t" * 9000 + b"]"
    yield "aliases as keys", HEAD + b"data: [&t " + b"x" * 100_000 + b", {*t : 1}" * 9000 + b"]"
    yield "merges", HEAD + b"data: [&t {a: " + b"x" * 100_000 + b"}" + b", {<<: *t}" * 3000 + b"]"
    levels = (b"a%d: &a%d [%s]\n" % (n + 1, n + 1, b"*a%d, " % n * 10) for n in range(12))
    yield "aliases of aliases", HEAD + b"a0: &a0 x\n" + b"".join(levels)
    levels = (b"a%d: &a%d %s*a%d%s\n" % (n + 1, n + 1, b"[" * 490, n, b"]" * 490) for n in range(6))
    yield "depth by aliases", HEAD + b"a0: &a0 x\n" + b"".join(levels)
    keys = b"".join(b", k%d: *t" % n for n in range(100))
    yield "aliases in many documents", (HEAD + b"data: {a: &t " + b"x" * 5000 + keys + b"}\n---\n") * 600
    yield "many flow documents", b"{a: 1}\n---\n" * 20_000
    yield "many documents with repeated keys", b"a: 1\na: 1\n---\n" * 5_000
    for depth in (450, 900, 100_000):
        yield f"{depth} lists", HEAD + b"data: " + b"[" * depth + b"]" * depth
        yield f"{depth} block lists", b"- " * depth + b"a"
        yield (
            f"{depth} objects",
            b'{"kind":"ConfigMap","apiVersion":"v1","clusters":' * depth + b"1" + b"}" * depth,
        )
    leaf = b'{"kind":"ConfigMap","apiVersion":"v1","data":{"a":"%s"}}' % (b"x" * 2_000_000)
    yield "Lists in Lists", b'{"kind":"List","apiVersion":"v1","items":[' * 190 + leaf + b"]}" * 190
    yield "a long number", b'{"kind":"ConfigMap","apiVersion":"v1","data":' + b"9" * 1_000_000 + b"}"


def zeros(megabytes: int) -> bytes:
    return gzip.compress(bytes(1 << 20)) * megabytes


def snapshots() -> Inputs:
    start = b"%s%d\n" % (contents.MAGIC, contents.FORMAT)
    yield "zeros", start + zeros(1000)
    yield "more than fits into the memory", start + gzip.compress(b'""' + bytes(1 << 20)) * 3200
    yield "nesting", start + gzip.compress(b'{"unknown":' + b"[" * 1_000_000)
    yield from documents()


def traces() -> Inputs:
    yield (
        "exponents",
        b"time,duration,cpu,memory,count\n1e999999999,1e999999999,1e999999999,1e999999999,1e999999999",
    )
    yield "an exponent of a quantity", b"time,duration,cpu,memory\n1,1,1e999999999,1e999999999"
    yield "many columns", b"time" + b",x" * 100_000 + b"\n" + b"1\n" * 10_000
    yield "a long title", b"time," + b"a " * 60_000 + b"!\n1,1"
    yield "a long cell", b"time,cpu\n1," + b"1" * 100_000


def _entry(
    name: str, data: bytes = b"", kind: bytes = tarfile.REGTYPE, size: int = 0, link: str = ""
) -> bytes:
    entry = tarfile.TarInfo(name)
    entry.type, entry.size, entry.linkname = kind, size or len(data), link
    return entry.tobuf(tarfile.GNU_FORMAT) + data + bytes(-len(data) % 512)


def _attributes(values: dict[str, str], kind: bytes = tarfile.XHDTYPE) -> bytes:
    records = (f" {key}={value}\n" for key, value in values.items())
    return _entry("x", "".join(f"{len(each) + 8:08}{each}" for each in records).encode(), kind)


def _sparse(name: str, size: int, table: bytes) -> bytes:
    """In the format 1.0 of GNU tar, the file's data begin with the table of its parts."""
    values = {"major": "1", "minor": "0", "name": name, "realsize": str(size)}
    return _attributes({f"GNU.sparse.{key}": value for key, value in values.items()}) + _entry(name, table)


def sparse_files() -> Inputs:
    end = gzip.compress(bytes(1024))
    image = _entry("manifest.json", b'[{"Config": "c", "Layers": ["a"]}]') + _entry("c", b'{"rootfs": {"diff_ids": []}}')  # fmt: skip
    yield "a hole of an exabyte", image + _sparse("a", 1 << 60, b"1\n0\n0\n") + bytes(1024)
    start, parts = _sparse("a", 1, b"99999999999\n" + b"1000\n" * 100), b"1000\n" * 200_000
    yield "an endless table of holes", gzip.compress(start) + gzip.compress(parts) * 200 + end
    yield "a table that is cut off", start
    yield "many tables of holes", gzip.compress(_sparse("a", 1, b"100000\n" + parts)) * 40 + end
    old = bytearray(_entry("a", kind=tarfile.GNUTYPE_SPARSE))
    old[482] = 1  # another block of the table follows
    old[148:156] = b"%06o\0 " % (sum(old) - sum(old[148:156]) + 8 * ord(" "))
    blocks = (b"00000001000\0" * 42 + b"\1" + bytes(7)) * 2000
    yield "an endless table in the old format", gzip.compress(old) + gzip.compress(blocks) * 200 + end
    yield "a table in the old format that is cut off", bytes(old)


def headers() -> Inputs:
    end = gzip.compress(bytes(1024))
    yield "a long header", gzip.compress(_entry("x", kind=tarfile.XHDTYPE, size=500 << 20)) + zeros(500) + end
    name = _entry("x", b"n" * 1_000_000, tarfile.GNUTYPE_LONGNAME)
    yield "many long names", gzip.compress(name + _entry("a")) * 400 + end
    yield "a chain of long names", gzip.compress(name) * 300 + gzip.compress(_entry("a")) + end
    yield "a chain of headers", _entry("x", b"n", tarfile.GNUTYPE_LONGNAME) * 2000 + _entry("a") + bytes(1024)


def layers() -> Inputs:
    yield from (each for each in sparse_files() if each[0] != "many tables of holes")  # only slow here
    yield from headers()
    long = "x" * 1_000_000
    noted = gzip.compress(_attributes({"comment": long}))
    folders = (noted + gzip.compress(_entry(str(n), kind=tarfile.DIRTYPE)) for n in range(400))
    yield "directories with long attributes", b"".join(folders)
    shared = (_attributes({str(n): long}, tarfile.XGLTYPE) + _entry("a") for n in range(400))
    yield "many global attributes", b"".join(gzip.compress(each, 1) for each in shared)


def archives() -> Inputs:
    end = gzip.compress(bytes(1024))
    yield from sparse_files()
    yield from headers()
    yield "a long manifest", gzip.compress(_entry("manifest.json", size=500 << 20)) + zeros(500) + end
    yield "many entries", gzip.compress(_entry("a") * 10_000) * 100 + end
    yield (
        "a link to itself",
        _entry("manifest.json", kind=tarfile.SYMTYPE, link="manifest.json") + bytes(1024),
    )
    yield "a nested manifest", _entry("manifest.json", b'[{"a":' + b"[" * 100_000) + bytes(1024)
    image = _entry("manifest.json", b'[{"Config": "c", "Layers": []}]')
    yield "a nested configuration", image + _entry("c", b'{"a":' + b"[" * 100_000) + bytes(1024)
    config = json.dumps({"rootfs": {"diff_ids": []}, "config": {"Env": ["x" * 1_000_000]}}).encode()
    images = json.dumps([{"Config": "c", "Layers": []}] * 400).encode()
    yield "one configuration many times", _entry("c", config) + _entry("manifest.json", images) + bytes(1024)


def backups() -> Inputs:
    """The root page of an empty backup is replaced."""
    valid = b"".join(encode_backup(MemoryStorage([1]).snapshot()))[:-32]
    meta = read_newest_meta_page(memoryview(valid))
    root, at = meta.root, meta.root * meta.page_bytes
    for name, kind, count, further, elements in (
        ("a page that is its own child", BRANCH, 1, 0, BRANCH_ELEMENT.pack(16, 1, root)),
        ("a page of terabytes", LEAF, 1, 2**32 - 1, b""),
        ("more elements than fit", LEAF, 2**16 - 1, 0, b""),
        ("a value of gigabytes", LEAF, 1, 0, LEAF_ELEMENT.pack(1, 16, 1, 2**32 - 1)),
    ):
        page = PAGE.pack(root, kind, count, further) + elements
        yield name, valid[:at] + page + valid[at + len(page) :]
    yield "compressed zeros", zeros(1000)


def _field(number: int, data: bytes) -> bytes:
    head, size = bytearray(), len(data)
    for value in (number << 3 | 2, size):
        while value > 127:
            head.append(value & 127 | 128)
            value >>= 7  # noqa: PLW2901  # a varint
        head.append(value)
    return bytes(head) + data


def _object(version: bytes, kind: bytes, message: bytes) -> bytes:
    return b"k8s\0" + _field(1, _field(1, version) + _field(2, kind)) + _field(2, message)


def messages() -> Inputs:
    yield "empty containers", _object(b"v1", b"Pod", _field(2, _field(2, b"") * 1_400_000))
    yield "packed numbers", _object(b"v1", b"Pod", _field(2, _field(14, _field(4, bytes(2_900_000)))))
    yield "fields of a time", _object(b"v1", b"Pod", _field(1, _field(8, b"\x08\x01" * 1_400_000)))
    nested = _object(b"v1", b"ConfigMap", _field(2, _field(2, b"x" * 2_900_000)))
    for _ in range(200):
        nested = _object(b"apps/v1", b"ControllerRevision", _field(2, _field(1, nested)))
    yield "objects in objects", nested
    yield "nested JSON", _object(b"apps/v1", b"ControllerRevision", _field(2, _field(1, b"[" * 1_000_000)))


def patterns() -> Inputs:
    for part, times in (
        (r"\pL{1000}", 1000),
        (r"\pL", 300_000),
        ("a{0,1000}", 200),
        ("a{0,1000}", 100_000),
        ("a?", 100_000),
        ("(a?)", 30_000),
        ("(?P<name>a?)", 30_000),
        (".{1000}", 3000),
        ("(", 100_000),
        ("[", 100_000),
    ):
        yield f"{times} times {part}", part.encode() * times
    yield "many classes", "".join(f"[\\pL{chr(0x3000 + n)}]" for n in range(20_000)).encode()


def _in_file(read: Callable[[Path], object]) -> Callable[[bytes], object]:
    def read_data(data: bytes) -> object:
        with tempfile.TemporaryDirectory() as folder:
            (path := Path(folder, "input")).write_bytes(data)
            return read(path)

    return read_data


def _images(data: bytes) -> None:
    with open_archive(io.BytesIO(data)) as archive:
        for image in archive.list_images():
            for name in image.layers:
                archive.extract(name, Path(os.devnull))


def _unpack(layer: Path) -> None:
    """The program needs a process of its own, which gets its own limit."""
    (target := layer.with_name("target")).mkdir()
    limit = ["prlimit", f"--as={MAX_GROWTH}", *["unshare", "--map-root-user"] * bool(os.geteuid())]
    with layer.open("rb") as source:
        command = [*limit, sys.executable, "-I", unpack.__file__, str(target), "sha256", ""]
        ended = subprocess.run(command, stdin=source, capture_output=True, text=True, check=False)
    assert ended.returncode in (0, 1) and ended.stderr.count("\n") <= 1, ended.stderr[-150:]  # noqa: PT018  # one message


def _restore(path: Path) -> None:
    with suppress(BackupError):
        backup_status(path)
    read_backup(path, skip_hash_check=True)


def responses() -> Inputs:
    packer = zlib.compressobj(wbits=31)
    member = b"".join(packer.compress(bytes(1 << 20)) for _ in range(400)) + packer.flush()
    for status in (b"200", b"403"):
        yield f"zeros with the status {status.decode()}", status + member


async def _request(data: bytes) -> None:
    """The server compresses its response even if the client does not ask for that."""

    async def respond(_: web.BaseRequest) -> web.Response:
        return web.Response(status=int(data[:3]), body=data[3:], headers={"Content-Encoding": "gzip"})

    await (runner := web.ServerRunner(web.Server(respond))).setup()
    await web.TCPSite(runner, "127.0.0.1", 0).start()
    outgoing, request = HTTPRequest("GET", "/", (), b"", ""), ApiRequest(verb="get", resource=BUILTIN[0])
    async with aclosing(HTTPTransport(Connection(f"http://127.0.0.1:{runner.addresses[0][1]}"))) as transport:
        with suppress(ApiError):
            await transport.get_raw("/")
        with suppress(ApiError):
            _ = [piece async for piece in transport.stream(outgoing, request)]
        if data[:3] != b"200":
            with suppress(ApiError):
                await transport.open_websocket(outgoing, request, ())
    await runner.cleanup()


READERS: dict[str, tuple[Callable[[], Inputs], Callable[[bytes], object], type[Exception]]] = {
    "apply": (documents, lambda data: list(sources.read_objects(data)), ApiError),
    "manifest": (
        documents,
        lambda data: manifest.parse_manifest_objects(data, ResourceTable(BUILTIN)),
        ApiError,
    ),
    "kubeconfig": (documents, _in_file(kubeconfig.load), kubeconfig.KubeconfigError),
    "configuration": (documents, lambda data: ConfigFile(data).decode(dict[str, str]), ConfigFileError),
    "scenario": (documents, lambda data: reader.read(data, ""), ConfigFileError),
    "trace": (traces, lambda data: trace.read(data, ""), ConfigFileError),
    "snapshot": (snapshots, _in_file(Snapshot.load), SnapshotError),
    "archive": (archives, _images, ImageError),
    "layer": (layers, _in_file(_unpack), ImageError),
    "backup": (backups, _in_file(_restore), BackupError),
    "response": (responses, lambda data: asyncio.run(_request(data)), ApiError),
    "pattern": (patterns, lambda data: compile_regexp(data.decode()).matches("aaaä"), RegexpError),
}


def _crd(name: str, spec: dict[str, Any]) -> dict[str, Any]:
    schema = {"openAPIV3Schema": {"type": "object", "properties": {"spec": spec}}}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{name}.example.com"},
        "spec": {
            "group": "example.com",
            "scope": "Cluster",
            "names": {"plural": name, "kind": name.title()},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
        },
    }


def _list_of(field: dict[str, Any], **more: Any) -> dict[str, Any]:
    return {"type": "array", "items": {"type": "object", "properties": {"a": field}}, **more}


def requests() -> Iterator[tuple[str, tuple[str, str, str, bytes]]]:
    maps = "/api/v1/namespaces/default/configmaps"
    for name, data in documents():
        yield f"create with {name}", ("POST", maps, "application/yaml", data)
        yield f"apply with {name}", ("PATCH", f"{maps}/a", "application/apply-patch+yaml", data)
        if data.startswith(b'{"'):
            for kind in ("merge", "strategic-merge"):
                yield f"{kind} with {name}", ("PATCH", f"{maps}/a", f"application/{kind}-patch+json", data)
    for name, data in messages():
        yield name, ("POST", "/api/v1/namespaces/default/pods", "application/vnd.kubernetes.protobuf", data)
    add = {"op": "add", "path": "/x", "value": ["x" * 1000]}
    for name, operations in (
        ("copies that double", [add, *[{"op": "copy", "from": "/x", "path": "/x/-"}] * 100]),
        (
            "copies that nest",
            [add, *({"op": "copy", "from": "/x", "path": "/x" + "/0" * 2**n} for n in range(14))],
        ),
    ):
        yield name, ("PATCH", f"{maps}/a", "application/json-patch+json", json.dumps(operations).encode())
    for plural, fields in (("longs", {"spec": [{}] * 30_000}), ("nesteds", {})):
        body = json.dumps(
            {"apiVersion": "example.com/v1", "kind": plural.title(), "metadata": {"name": "a"}, **fields}
        )
        path = f"/apis/example.com/v1/{plural}"
        yield f"defaults of {plural}", ("POST", path, "application/json", body.encode())
        apply = ("PATCH", f"{path}/a", "application/apply-patch+yaml", body.encode())
        yield f"applied defaults of {plural}", apply


async def _serve() -> None:
    nested: dict[str, Any] = {"type": "string", "default": "x"}
    for _ in range(6):
        nested = _list_of(nested, default=[{}] * 100)
    async with Cluster(nodes=0, controllers=(), listen=("127.0.0.1", 0)) as cluster:
        await cluster.client.apply(HEAD)
        await cluster.client.apply(_crd("longs", _list_of({"type": "string", "default": "x" * 100_000})))
        await cluster.client.apply(_crd("nesteds", nested))
        for plural in ("longs", "nesteds"):
            await cluster.client.wait_for("crd", f"{plural}.example.com", "Established")
        async with aclosing(HTTPTransport(cluster.kubeconfig().connection())) as transport:
            start = _peak()
            for name, (method, path, content_type, body) in requests():
                query = (("fieldManager", "a"),)
                code, answer = await transport.send_raw(HTTPRequest(method, path, query, body, content_type))
                if code not in (200, 201, 400, 403, 413, 422):
                    _report(name, f"{code} {answer[:200]!r}")
                start = _check_peak(name, start)


def _peak() -> int:
    """Not ru_maxrss, which begins with that of the parent process."""
    return int(Path("/proc/self/status").read_text().partition("VmHWM:")[2].split()[0]) << 10


def _check_peak(name: str, start: int) -> int:
    if _peak() - start <= MAX_GROWTH:
        return start
    _report(name, f"the peak of memory has grown by {(_peak() - start) >> 20} MiB")
    return _peak()


def _report(name: str, problem: str) -> None:
    sys.stdout.write(f"{name}: {problem}\n")


def main(which: str) -> None:
    import resource  # Windows has none, and imports this module when it collects the tests

    resource.setrlimit(resource.RLIMIT_AS, (_MAX_MAPPED, _MAX_MAPPED))
    resource.setrlimit(resource.RLIMIT_CPU, (_MAX_SECONDS, _MAX_SECONDS))
    if which == "server":
        asyncio.run(_serve())
        return
    inputs, read, refusal = READERS[which]
    start = _peak()
    for name, data in inputs():
        try:
            with suppress(refusal):
                read(data)
        except Exception as error:  # noqa: BLE001  # the test shows it
            _report(name, repr(error)[:200])
        start = _check_peak(name, start)


if __name__ == "__main__":
    main(sys.argv[1])
