"""Large logs go on in a new file."""

import gzip
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from kube.cri.interface import ContainerState, ContainerStatus, PodStatus
from kube.kubelet.node.log_rotation import MAX_FILES, LogRotator


class Runtime:
    """A runtime with one container, which opens its log again when it is told to."""

    def __init__(self, log: Path) -> None:
        self.log = log
        self.status = ContainerStatus(
            "c", "main", 0, ContainerState.RUNNING, 1.0, "image", "id", log_path=str(log)
        )

    async def list_pod_sandboxes(self) -> dict[str, str]:
        return {"u": "s"}

    async def pod_status(self, _: str) -> PodStatus:
        return PodStatus(None, (self.status,))

    async def reopen_container_log(self, _: str) -> None:
        self.log.write_text("")


def files(folder: Path) -> list[Path]:
    return sorted(folder.glob("0.log.*"))


async def test_old_files_are_compressed_and_the_oldest_removed(tmp_path: Path) -> None:
    log = tmp_path / "0.log"
    now = 1_700_000_000.0
    state: Any = SimpleNamespace(runtime=Runtime(log), clock=SimpleNamespace(now=lambda: now))
    host: Any = None
    rotation = LogRotator(state, host, max_size=10)
    for number in range(8):
        now += 1
        log.write_text(f"line number {number}\n", newline="\n")
        await rotation.rotate()
    log.write_text("short")
    await rotation.rotate()
    assert log.read_text() == "short"
    rotated = files(tmp_path)
    assert len(rotated) == MAX_FILES - 1
    assert rotated[-1].read_text() == "line number 7\n"
    assert gzip.decompress(rotated[-2].read_bytes()) == b"line number 6\n"
