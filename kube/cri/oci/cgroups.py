"""Reads usage statistics from cgroups v1 and v2."""

from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

from kube.apimachinery.meta.struct import EMPTY_MAP
from kube.cri.host import cgroups as host
from kube.cri.host.cgroups import is_cgroup_v2
from kube.cri.interface import ContainerStatus
from kube.cri.stats import CpuUsage, DiskIo, MemoryUsage, PsiData, PsiStats, RuntimeContainerStats, SwapUsage

_BLOCK_DEVICES_DIR: Final = Path("/sys/dev/block")
_IO_COUNTER_NAMES: Final = ("reads", "writes", "read_bytes", "written_bytes")


def read_cgroup_pressure(cgroup: str) -> Mapping[str, PsiStats]:
    """Returns a cgroup's pressure stall information. The result is empty with cgroup v1, which does not track it."""
    return read_pressure_files(host.ROOT / cgroup.lstrip("/"), ".pressure") if is_cgroup_v2() else EMPTY_MAP


def count_oom_kills(cgroup: str) -> int:
    """Returns how many of the cgroup's processes the OOM killer has killed."""
    file = "memory.events" if is_cgroup_v2() else "memory.oom_control"
    return _read_key_values("memory", cgroup, file).get("oom_kill", 0)


def read_container_stats(cgroup: str, status: ContainerStatus, now: float) -> RuntimeContainerStats:
    return RuntimeContainerStats(
        id=status.id,
        name=status.name,
        attempt=status.attempt,
        cpu=cpu_usage(cgroup, now),
        memory=read_memory_usage(cgroup, now),
        swap=swap_usage(cgroup, now),
        pressure=read_cgroup_pressure(cgroup),
        disks=read_disk_io_counters(cgroup),
    )


def cpu_usage(cgroup: str, now: float) -> CpuUsage:
    found = _read_key_values("cpu", cgroup, "cpu.stat")
    used: int | None
    if is_cgroup_v2():
        used, throttled = (found.get(name, 0) * 1000 for name in ("usage_usec", "throttled_usec"))
    else:
        used, throttled = _read_int("cpuacct", cgroup, "cpuacct.usage"), found.get("throttled_time", 0)
    periods = found.get("nr_periods")
    if not periods:  # the cgroup has no CPU limit
        return CpuUsage(now, used)
    return CpuUsage(now, used, None, periods, found.get("nr_throttled"), throttled)


def read_memory_usage(cgroup: str, now: float) -> MemoryUsage:
    fields = _read_key_values("memory", cgroup, "memory.stat")
    if is_cgroup_v2():
        names = ("memory.current", "memory.max", "inactive_file", "anon", "pgfault", "pgmajfault", "file")
    else:
        names = (
            *("memory.usage_in_bytes", "memory.limit_in_bytes"),
            *("total_inactive_file", "total_rss", "total_pgfault", "total_pgmajfault", "total_cache"),
        )
    usage, limit = (_read_int("memory", cgroup, name) for name in names[:2])
    inactive, resident, faults, major, cache = (fields.get(name, 0) for name in names[2:])
    working_set = max((usage or 0) - inactive, 0)
    return MemoryUsage(
        timestamp=now,
        working_set_bytes=working_set,
        available_bytes=limit - working_set if limit is not None and limit < 2**62 else None,
        usage_bytes=usage,
        rss_bytes=resident,
        page_faults=faults,
        major_page_faults=major,
        cache_bytes=cache,
    )


def swap_usage(cgroup: str, now: float) -> SwapUsage | None:
    """Returns the swap usage, or None if swap accounting is disabled."""
    if is_cgroup_v2():
        usage, limit = (_read_int("", cgroup, f"memory.swap.{name}") for name in ("current", "max"))
    else:
        usage, limit = (_read_v1_swap(cgroup, kind) for kind in ("usage", "limit"))
    if usage is None:
        return None
    return SwapUsage(now, max(limit - usage, 0) if limit is not None else None, usage)


def _read_v1_swap(cgroup: str, kind: str) -> int | None:
    """Returns the cgroup v1 swap usage or limit, computed as memory+swap minus memory. Returns None if swap
    accounting is disabled or there is no limit.
    """
    memory, both = (_read_int("memory", cgroup, f"memory.{of}{kind}_in_bytes") for of in ("", "memsw."))
    return None if memory is None or both is None or both >= 2**62 else max(both - memory, 0)


def read_disk_io_counters(cgroup: str) -> tuple[DiskIo, ...]:
    """Returns the cgroup's I/O counters for each disk."""
    found: dict[str, dict[str, int]] = {}
    if is_cgroup_v2():
        for words in _read_cgroup_file_words("", cgroup, "io.stat"):
            counts = dict(word.split("=") for word in words if "=" in word)
            names = ("rios", "wios", "rbytes", "wbytes")
            found[words[0]] = dict(
                zip(_IO_COUNTER_NAMES, (int(counts.get(name, 0)) for name in names), strict=True)
            )
    else:
        for file, fields in (
            ("io_serviced", _IO_COUNTER_NAMES[:2]),
            ("io_service_bytes", _IO_COUNTER_NAMES[2:]),
        ):
            for words in _read_cgroup_file_words("blkio", cgroup, f"blkio.throttle.{file}_recursive"):
                if len(words) == 3 and words[1] in {"Read", "Write"}:
                    found.setdefault(words[0], {})[fields[words[1] == "Write"]] = int(words[2])
    return tuple(DiskIo(_device_path(number), **counts) for number, counts in found.items())


def _device_path(number: str) -> str:
    """Returns the device path for a major:minor number such as ``8:0``."""
    try:
        return f"/dev/{(_BLOCK_DEVICES_DIR / number).readlink().name}"
    except OSError:
        return number


def read_pressure_files(folder: Path, ending: str = "") -> Mapping[str, PsiStats]:
    """Reads Pressure Stall Information from the ``cpu``, ``memory`` and ``io`` files in a directory."""
    found = {}
    for resource in ("cpu", "memory", "io"):
        with suppress(OSError, ValueError, TypeError):
            lines = (folder / f"{resource}{ending}").read_text().splitlines()
            found[resource] = PsiStats(
                **{kind: _parse_psi_line(words) for kind, *words in map(str.split, lines)}
            )
    return found


def _parse_psi_line(words: list[str]) -> PsiData:
    """Parses ``avg10=0.00 avg60=0.00 avg300=0.00 total=0``."""
    values = dict(word.split("=") for word in words)
    averages = (float(values[f"avg{seconds}"]) for seconds in (10, 60, 300))
    return PsiData(int(values["total"]), *averages)


def process_count(cgroup: str) -> int | None:
    return _read_int("pids", cgroup, "pids.current")


def _cgroup_file_path(controller: str, cgroup: str, name: str) -> Path:
    return host.ROOT / ("" if is_cgroup_v2() else controller) / cgroup.lstrip("/") / name


def _read_cgroup_file_words(controller: str, cgroup: str, name: str) -> list[list[str]]:
    """Returns each line of a cgroup file split into words, or an empty list if the file is missing."""
    try:
        return [line.split() for line in _cgroup_file_path(controller, cgroup, name).read_text().splitlines()]
    except OSError:
        return []


def _read_int(controller: str, cgroup: str, name: str) -> int | None:
    """Returns the integer in a cgroup file, or None if the file is missing or the value is unlimited."""
    with suppress(OSError, ValueError):
        return int(_cgroup_file_path(controller, cgroup, name).read_text())
    return None


def _read_key_values(controller: str, cgroup: str, name: str) -> dict[str, int]:
    """Parses a cgroup file of "name value" lines. Returns an empty dict if the file is missing."""
    return {
        words[0]: int(words[1])
        for words in _read_cgroup_file_words(controller, cgroup, name)
        if len(words) == 2
    }
