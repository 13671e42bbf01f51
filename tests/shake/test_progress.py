"""A trial is clean only if the operator has finished its work."""

from typing import Any

import pytest

from kube import Client, Controller
from kube.shake.core.report import exit_status, format_report
from kube.testing import ShakeResult
from tests.shake import test_samples
from tests.shake.test_shaker import KILL, forever, put, shaken

pytestmark = pytest.mark.long

SHOP = test_samples.SAMPLE


async def open_shop(client: Client) -> None:
    await client.apply(SHOP)


def shaken_with_shop(operator: Any, **options: Any) -> ShakeResult:
    return shaken(operator, open_shop, setup=test_samples.CRD, **options)


def verdicts(result: ShakeResult) -> list[tuple[str, str]]:
    return [(each.verdict, each.reason) for each in result.outcomes]


def test_an_operator_that_hangs_after_its_restart_is_not_clean() -> None:
    async def operator(client: Client) -> None:
        if len(starts) < 3:
            starts.append(None)
            await put(client, "first")
        await forever()

    starts: list[None] = []
    result = shaken(operator, only=KILL)
    reason = "the operator has done nothing since its restart; if it needs longer, raise --patience"
    assert (verdicts(result), exit_status(result)) == ([("not confirmed", reason)], 3)


def test_a_controller_that_never_reaches_its_database_is_not_clean() -> None:
    async def reconcile(_shop: Any, client: Client) -> None:
        await put(client, "first")
        raise OSError("dial tcp: lookup shop.default.svc: no such host")

    result = shaken_with_shop(Controller("shops", reconcile).run, only=KILL)
    reason = (
        "the reconcile of Shop default/shop keeps failing: dial tcp: lookup shop.default.svc: no such host"
    )
    assert (verdicts(result), exit_status(result)) == ([("not confirmed", reason)], 3)


@pytest.mark.parametrize("hangs", [False, True])
def test_a_change_without_an_effect_is_clean_only_if_the_reconcile_returns(hangs: bool) -> None:
    async def operator(client: Client) -> None:
        async for event in client.watch("shops"):
            if event.type == "ADDED":
                await put(client, "first")
            if hangs:
                await forever()

    result = test_samples.shaken(operator, only="change:* spec.public to false")
    assert [each.verdict for each in result.outcomes] == ["not confirmed" if hangs else "clean"], (
        format_report(result)
    )


def test_a_generation_that_the_operator_has_not_observed_is_not_clean() -> None:
    async def reconcile(shop: Any, client: Client) -> None:
        if await put(client, "first"):
            await client.patch(shop, {"status": {"observedGeneration": 1}}, subresource="status")

    result = test_samples.shaken(Controller("shops", reconcile).run, only="change:* spec.public to false")
    ((verdict, reason),) = verdicts(result)
    assert (verdict, "its observedGeneration is 1 instead of 3" in reason) == ("not confirmed", True)
