"""A binding is repeated after transient errors."""

import pytest

from kube.api.types.core_v1 import Pod
from kube.apimachinery.errors import conflict, internal_error, service_unavailable, timeout_error
from kube.client.errors import ConnectionFailedError
from kube.scheduler.framework.status import Code
from kube.scheduler.plugins.default_binder import DefaultBinder

REFUSED = ConnectionFailedError("refused", refused=True)
TAKEN = conflict("pods", "web")


class Failing:
    """Stands for the client, the clock and the state of the cycle."""

    def __init__(self, errors):
        self.errors, self.waits, self.annotations = list(errors), [], {}

    async def bind(self, _binding):
        if self.errors:
            raise self.errors.pop(0)

    async def sleep(self, seconds):
        self.waits.append(seconds)


@pytest.mark.parametrize(
    ("errors", "code", "waits"),
    [
        ([internal_error("x"), service_unavailable("x"), REFUSED], Code.SUCCESS, [0.01, 0.05, 0.25]),
        ([REFUSED] * 4, Code.ERROR, [0.01, 0.05, 0.25]),
        ([TAKEN], Code.ERROR, []),
        ([timeout_error("x")], Code.UNKNOWN, []),
        ([ConnectionFailedError("broken")], Code.UNKNOWN, []),
        ([internal_error("x"), TAKEN], Code.UNKNOWN, [0.01]),
    ],
)
async def test_only_transient_errors_are_retried(errors, code, waits):
    world = Failing(errors)
    status = await DefaultBinder(world, world.sleep).bind(world, Pod(), "node")
    assert (status.code, world.waits) == (code, waits)
