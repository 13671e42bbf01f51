"""A container's user, priority and resource limits."""

import os
import sys

import pytest

from tests.simulation.patches.runs import run_in_containers

if sys.platform == "win32":
    pytest.skip("Windows has no user IDs or resource limits", allow_module_level=True)

import resource

FILES = resource.RLIMIT_NOFILE
CHANGES = {
    "setuid": (lambda: os.setuid(77), lambda: (os.getuid(), os.geteuid()), (77, 77)),
    "setregid": (lambda: os.setregid(-1, 77), lambda: (os.getgid(), os.getegid()), (os.getgid(), 77)),
    "setgroups": (lambda: os.setgroups([77]), lambda: set(os.getgroups()), {77}),
    "nice": (lambda: os.nice(50), lambda: os.getpriority(os.PRIO_PROCESS, 0), 19),
    "setpriority": (lambda: os.setpriority(os.PRIO_PROCESS, 0, 17), lambda: os.nice(0), 17),
    "setrlimit": (lambda: resource.setrlimit(FILES, (77, 78)), lambda: resource.getrlimit(FILES), (77, 78)),
}


@pytest.mark.parametrize("patch", [True, False])
@pytest.mark.parametrize("name", CHANGES)
def test_only_the_container_sees_what_it_has_given_up(name, patch):
    def record():
        seen.append(read())

    change, read, expected = CHANGES[name]
    before = read()
    seen = []
    (note,) = run_in_containers(lambda: (change(), record()), record, patch=patch)
    assert f"({name}) were not enforced" in note
    assert [*seen, read()] == [expected, before, before]


def test_a_higher_limit_applies_until_the_test_ends(request):
    soft, hard = resource.getrlimit(FILES)
    request.addfinalizer(lambda: resource.setrlimit(FILES, (soft, hard)))
    resource.setrlimit(FILES, (soft - 1, hard))
    seen = []
    (note,) = run_in_containers(
        lambda: resource.setrlimit(FILES, (soft, soft)), lambda: seen.append(resource.getrlimit(FILES))
    )
    assert "until the test ended" in note
    assert [*seen, resource.getrlimit(FILES)] == [(soft, hard), (soft - 1, hard)]


def test_a_soft_limit_above_the_hard_one_is_refused():
    def change():
        with pytest.raises(ValueError, match="exceeds maximum"):
            resource.setrlimit(FILES, (resource.RLIM_INFINITY, 5))

    assert run_in_containers(change) == []
