"""A full file is replaced, and old ones are deleted."""

import os

from kube.apiserver.audit.log import LogFile, LogOptions
from tests.clock import FakeClock


async def test_the_audit_log_is_rotated(tmp_path):
    clock = FakeClock()
    path = tmp_path / "log" / "audit.log"
    log = LogFile(LogOptions(path=str(path), max_size=1, max_backups=2), clock)
    for number in range(5):
        clock.advance(1)
        log.write(str(number).encode() * 700_000)
    await log.aclose()
    assert path.read_bytes()[:1] == b"4"
    if os.name != "nt":  # Windows has no POSIX file modes
        assert path.stat().st_mode & 0o777 == 0o600
    others = sorted(each.read_bytes()[:1] for each in path.parent.iterdir() if each != path)
    assert others == [b"2", b"3"]
