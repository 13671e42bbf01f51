"""What a snapshot holds, and the format of its file: a line with the version, and then JSON in gzip. Pure."""

import gzip
import io
import math
import os
import sys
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
_MAX_VALUE_BYTES: Final = 16 << 20
_MAX_BYTES: Final = 12 << 30
"""The 8 GiB that etcd recommends as its largest size, in base64."""
_COPIES: Final = 1.75
"""The JSON and the values that are decoded from its base64 are in memory at the same time."""


class Settings(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The arguments of ``Cluster`` that a copy inherits. None leaves the default."""

    cluster_cidr: str | None = None
    controllers: Sequence[str] | None = None
    disable_admission_plugins: Sequence[str] | None = None
    enable_admission_plugins: Sequence[str] | None = None
    feature_gates: Mapping[str, bool] | None = None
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
    return b"%s%d\n%s" % (MAGIC, FORMAT, gzip.compress(serializer.encode(contents), 3, mtime=0))


def _unpack(packed: bytes, name: str) -> bytearray:
    """Gzip can expand a thousandfold, and so can a valid snapshot. So the limits are those of a store and of the
    memory. The first pass only measures, so that a file beyond them takes no memory.
    """
    size = 0
    with gzip.GzipFile(fileobj=io.BytesIO(packed)) as file:
        while chunk := file.read(_MAX_VALUE_BYTES):
            if len(chunk) == _MAX_VALUE_BYTES and b'"' not in chunk:
                raise ValueError(
                    f"{name} is damaged: it has a value of more than {_MAX_VALUE_BYTES >> 20} MiB"
                )
            size += len(chunk)
            if size > _MAX_BYTES:
                raise ValueError(f"{name} is damaged: it unpacks to more than {_MAX_BYTES >> 30} GiB")
            if size * _COPIES > _memory():
                raise MemoryError
        text = bytearray(size)
        file.seek(0)
        for start in range(0, size, _MAX_VALUE_BYTES):
            file.readinto(memoryview(text)[start : start + _MAX_VALUE_BYTES])
    return text


def _memory() -> float:
    if sys.platform == "win32":
        memory = math.inf
    else:
        memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    return memory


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
    except MemoryError:
        raise ValueError(f"{name} unpacks to more than fits into the memory of this machine") from None
    except EOFError:
        raise ValueError(f"{name} is damaged: its end is missing") from None
    except (gzip.BadGzipFile, zlib.error, msgspec.DecodeError, RecursionError) as error:
        raise ValueError(f"{name} is damaged: {error}") from None
