"""How many files a process may have open."""

import contextlib
import os
import subprocess
import sys

import pytest

from kube.base.process.descriptors import (
    RESERVED_DESCRIPTORS,
    are_file_descriptors_scarce,
    raise_open_file_limit,
)

pytestmark = pytest.mark.skipif(sys.platform == "win32", reason="Windows has no setrlimit")


def test_the_descriptor_limit_is_raised_to_the_hard_limit():
    script = (
        "import resource; resource.setrlimit(resource.RLIMIT_NOFILE, (40, 90));"
        "from kube.base.process.descriptors import raise_open_file_limit; raise_open_file_limit();"
        "print(resource.getrlimit(resource.RLIMIT_NOFILE))"
    )
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True)
    assert done.stdout.strip() == "(90, 90)"


@pytest.mark.parametrize("most", [10_240, 24_576, 245_760])
def test_the_limit_is_raised_where_the_kernel_has_a_lower_one_than_it_reports(monkeypatch, most):
    """As on macOS, with usual values of kern.maxfilesperproc."""
    import resource

    limits = [256, resource.RLIM_INFINITY]

    def set_limits(_, wanted):
        if not 0 <= wanted[0] <= most:
            raise ValueError("current limit exceeds maximum limit")
        limits[:] = wanted

    monkeypatch.setattr(resource, "getrlimit", lambda _: tuple(limits))
    monkeypatch.setattr(resource, "setrlimit", set_limits)
    raise_open_file_limit()
    assert most // 2 < limits[0] <= most
    assert limits[1] == resource.RLIM_INFINITY


@pytest.mark.parametrize("room", [40, 4 * RESERVED_DESCRIPTORS + 100])
def test_a_reserve_is_left_when_descriptors_are_scarce(few_files, room):
    with few_files(room) as limit:
        assert not are_file_descriptors_scarce()
        taken = []
        while not are_file_descriptors_scarce():
            taken.append(os.open(os.devnull, os.O_RDONLY))
        left = limit - 1 - max(taken)
        for descriptor in taken:
            os.close(descriptor)
        assert left == min(RESERVED_DESCRIPTORS, limit // 4)
        assert not are_file_descriptors_scarce()


def test_no_free_descriptors_counts_as_scarce(few_files):
    with few_files(20):
        taken = []
        with contextlib.suppress(OSError):
            while True:
                taken.append(os.open(os.devnull, os.O_RDONLY))
        scarce = are_file_descriptors_scarce()
        for descriptor in taken:
            os.close(descriptor)
    assert taken
    assert scarce
