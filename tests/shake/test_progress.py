"""A trial is clean only if the operator has finished its work."""

import asyncio
import json
from datetime import UTC, datetime
from itertools import count
from typing import Any

import pytest

from kube import ApiError, Client, Controller
from kube.shake.core.report import exit_status, format_report
from kube.testing import ShakeResult
from tests.shake import test_samples
from tests.shake.test_shaker import KILL, forever, found, put, shaken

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


@pytest.mark.parametrize("shops", [["shop"], ["shop", "other"]], ids=["one object", "one of two objects"])
@pytest.mark.parametrize("hangs", [False, True])
def test_an_operator_that_hangs_silently_after_its_last_write_is_not_clean(
    hangs: bool, shops: list[str]
) -> None:
    async def reconcile(shop: Any, client: Client) -> None:
        try:
            await client.patch(shop, {"status": {"open": True}}, subresource="status")
        except ApiError:
            if hangs:
                await forever()

    async def test(client: Client) -> None:
        for name in shops:
            await client.apply(SHOP.replace("name: shop", f"name: {name}"))

    operator = Controller("shops", reconcile, workers=2).run
    result = shaken(operator, test, setup=test_samples.CRD, only="lose-answer:* default/shop/status")
    ((verdict, reason),) = verdicts(result)
    assert (verdict, "the operator may hang" in reason) == ("not confirmed" if hangs else "clean", hangs), (
        reason
    )


@pytest.mark.parametrize("seconds", [0, 5], ids=["at once", "after a timeout"])
def test_a_controller_that_never_reaches_its_database_is_not_clean(seconds: int) -> None:
    async def reconcile(_shop: Any, client: Client) -> None:
        await put(client, "first")
        await asyncio.sleep(seconds)
        raise OSError("dial tcp: lookup shop.default.svc: no such host")

    result = shaken_with_shop(Controller("shops", reconcile).run, only=KILL)
    reason = (
        "the reconcile of Shop default/shop keeps failing: dial tcp: lookup shop.default.svc: no such host"
    )
    assert (verdicts(result), exit_status(result)) == ([("not confirmed", reason)], 3)
    assert "The operator could not reach shop.default.svc, because" in format_report(result)
    assert "--runtime process --program IMAGE=COMMAND" in format_report(result)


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


async def announce_retry(client: Client, seconds: float | None, retries: int = 1) -> None:
    """Writes kopf's record of a failed handler, or removes it."""
    due = datetime.fromtimestamp(client.clock.now() + (seconds or 0), UTC).isoformat()
    record = json.dumps(
        {"started": due, "delayed": due, "retries": retries, "success": False, "message": "no luck"}
    )
    await client.patch(
        "shop", "shop", {"metadata": {"annotations": {"kopf.zalando.org/create": seconds and record}}}
    )


@pytest.mark.parametrize(
    ("seconds", "failures", "verdict"),
    [(60, 1, "clean"), (60, 3, "clean"), (3600, 1, "not confirmed"), (60, 10**6, "finding")],
    ids=["one retry", "three retries", "in an hour", "it never succeeds"],
)
def test_an_announced_retry_is_waited_for(seconds: int, failures: int, verdict: str) -> None:
    async def operator(client: Client) -> None:
        await client.wait_for("shop", "shop", lambda _: True, timeout=None)
        try:
            await put(client, "first")
        except ApiError:
            for retries in range(1, failures + 1):
                await announce_retry(client, seconds, retries)
                await asyncio.sleep(seconds + 2)  # the handler takes a moment
            await put(client, "first")
            await announce_retry(client, None)
        await forever()

    result = shaken_with_shop(operator, only="fail")
    ((actual, reason),) = verdicts(result)
    assert (actual, reason.endswith("raise --patience")) == (verdict, verdict == "not confirmed"), reason


def test_the_generated_test_waits_for_the_retry_of_a_finalizer() -> None:
    async def reconcile(_shop: Any, client: Client) -> None:
        await put(client, "first")

    async def clean_up(_shop: Any, client: Client) -> None:
        try:
            await client.delete("cm", "first", missing_ok=True)
        except ApiError:
            await announce_retry(client, 60)
            await asyncio.sleep(60)
            await client.delete("cm", "first")

    controller = Controller("shops", reconcile, finalizers={"example.com/first": clean_up})
    assert verdicts(test_samples.shaken(controller.run, only="fail:delete *")) == [("clean", "")]


@pytest.mark.parametrize(("seconds", "verdict"), [(40, "clean"), (3600, "not confirmed")])
def test_a_status_is_not_compared_while_it_says_reconciling(seconds: int, verdict: str) -> None:
    async def operator(client: Client) -> None:
        shop = await client.wait_for("shop", "shop", lambda _: True, timeout=None)
        if not await put(client, "first"):
            await client.set_condition(shop, "Reconciling", True)
            await asyncio.sleep(seconds)
        await client.set_condition(await client.get("shop", "shop"), "Reconciling", False)
        await forever()

    ((actual, reason),) = verdicts(shaken_with_shop(operator, only=KILL))
    assert (actual, "its condition Reconciling is true" in reason) == (verdict, verdict != "clean"), reason


@pytest.mark.parametrize("symptom", ["error", "not ready", "restless"])
def test_a_value_that_fails_on_a_fresh_object_too_is_no_finding(symptom: str) -> None:
    attempts = count()

    async def reconcile(shop: Any, client: Client) -> None:
        if shop.spec["currency"] == "euro":
            await put(client, "rates")
            await client.patch(shop, {"status": {"conditions": None, "attempt": None}}, subresource="status")
        elif symptom == "error":
            raise OSError("unknown currency")
        elif symptom == "not ready":
            await client.set_condition(shop, "Ready", False)
        else:
            await asyncio.sleep(0.3)
            await client.patch(shop, {"status": {"attempt": next(attempts)}}, subresource="status")

    # The generated test makes the first change that it can, which is not this one.
    result = test_samples.shaken(
        Controller("shops", reconcile).run, only="change:* set spec.currency *", timeout=5
    )
    assert found(result) == [], format_report(result)
    assert len(result.rejected) == (symptom == "restless")
