"""What a snapshot holds, and the format of its file: a line with the version, and then JSON in gzip. Pure."""

import gzip
import io
import zlib
from collections.abc import Mapping, Sequence
from typing import Final

import msgspec
from msgspec import Struct

from kube.apimachinery import serializer
from kube.apiserver.bootstrap import master_leases
from kube.kubelet.config import KubeletConfig
from kube.store.kv import KeyValue
from kube.store.lease import LeaseSnapshot

MAGIC: Final = b"kube-actors snapshot "
FORMAT: Final = 1
OF_PROCESSES: Final = (
    master_leases.PREFIX,
    b"/registry/leases/kube-system/kube-controller-manager",
    b"/registry/leases/kube-system/kube-scheduler",
)
"""The prefixes of keys that name the original's processes. A copy would wait until their leases have expired."""


class Settings(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The arguments of ``Cluster`` that a copy inherits. None leaves the default."""

    cluster_cidr: str | None = None
    controllers: Sequence[str] | None = None
    disable_admission_plugins: Sequence[str] | None = None
    enable_admission_plugins: Sequence[str] | None = None
    load_balancers: bool | None = None
    node_mask: int | None = None
    node_monitor_grace_period: float | None = None
    node_monitor_period: float | None = None
    runtime_config: Mapping[str, bool] | None = None
    scheduler: bool | None = None
    service_cluster_ip_range: str | None = None


class Contents(Struct, frozen=True, kw_only=True):
    """Later releases must read the files of this one, so a new field needs a default."""

    revision: int
    """Later than that of every key."""
    keys: tuple[KeyValue, ...]
    leases: tuple[LeaseSnapshot, ...] = ()
    """Those of the keys, with the seconds that they have left."""
    nodes: tuple[KubeletConfig, ...] = ()
    killed: tuple[KubeletConfig, ...] = ()
    """The nodes that are switched off."""
    settings: Settings = Settings()
    time: float = 0.0
    """The cluster's wall time."""


def encode(contents: Contents) -> bytes:
    text = serializer.encode(contents)
    packed = gzip.compress(text, 3, mtime=0)
    if len(text) > _most_bytes(packed):
        packed = gzip.compress(text, 0, mtime=0)
    return b"%s%d\n%s" % (MAGIC, FORMAT, packed)


def _most_bytes(packed: bytes) -> int:
    """The limit of the unpacked size, so that a small file can't take all memory. gzip can expand a thousandfold."""
    return (64 << 20) + 100 * len(packed)


def _unpack(packed: bytes, name: str) -> bytearray:
    text = bytearray()
    with gzip.GzipFile(fileobj=io.BytesIO(packed)) as file:
        while chunk := file.read(1 << 20):
            text += chunk
            if len(text) > _most_bytes(packed):
                raise ValueError(
                    f"{name} is damaged: it unpacks to more than {_most_bytes(packed) >> 20} MiB"
                )
    return text


def decode(data: bytes, name: str) -> Contents:
    """``data`` begins with MAGIC. Raises ValueError, whose text calls the file ``name``."""
    version, _, packed = data.removeprefix(MAGIC).partition(b"\n")
    if not version.isdigit():
        raise ValueError(f"{name} is damaged: its first line does not end with the number of a format")
    if int(version) != FORMAT:
        raise ValueError(
            f"{name} has format {int(version)}, and this release reads {FORMAT}: upgrade kube-actors"
        )
    try:
        return msgspec.json.decode(
            _unpack(packed, name), type=serializer.prepared(Contents), dec_hook=serializer.dec_hook
        )
    except EOFError:
        raise ValueError(f"{name} is damaged: its end is missing") from None
    except (gzip.BadGzipFile, zlib.error, msgspec.DecodeError, RecursionError) as error:
        raise ValueError(f"{name} is damaged: {error}") from None
