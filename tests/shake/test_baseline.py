"""Bugs that show without any fault."""

from contextlib import suppress
from typing import Any

import pytest

from kube import ApiError, Client, Controller
from kube.shake.core.junit import to_junit_xml
from kube.shake.core.report import exit_status, format_report
from tests.shake.test_progress import shaken_with_shop
from tests.shake.test_shaker import KILL, forever, found, put, shaken

pytestmark = pytest.mark.long


@pytest.mark.parametrize("options", [{"only": KILL}, {"budget": 0.1}], ids=["other trials", "no time"])
def test_an_exception_that_a_retry_hides_is_a_finding(options: dict[str, Any]) -> None:
    async def reconcile(shop: Any, client: Client) -> None:
        if await put(client, "first"):
            shop.spec["owner"]

    result = shaken_with_shop(Controller("shops", reconcile).run, **options)
    assert (found(result), exit_status(result)) == (
        ["the operator logs a traceback: KeyError in reconcile"],
        1,
    )
    assert b'failures="1"' in to_junit_xml(result)


def test_a_reconcile_that_always_fails_is_a_finding() -> None:
    async def reconcile(_shop: Any, client: Client) -> None:
        await put(client, "first")
        await client.get("secret", "licence")

    result = shaken_with_shop(Controller("shops", reconcile).run, only="baseline")
    assert [(each.trial, each.verdict) for each in result.outcomes] == [
        ("baseline:failing-reconcile", "finding")
    ]
    assert "the reconcile of Shop default/shop always fails: " in format_report(result)
    assert "licence" in result.findings[0].differences[0].detail


@pytest.mark.parametrize("recovers", [False, True])
def test_a_rejected_write_is_a_finding_unless_the_operator_gets_past_it(recovers: bool) -> None:
    async def operator(client: Client) -> None:
        await put(client, "first")
        with suppress(ApiError):
            await put(client, "second", **{"no key": ""})
        if recovers:
            await put(client, "second")
        await forever()

    result = shaken(operator, only=KILL)
    assert found(result) == ["the server rejects the operator's create of ConfigMap default/second"] * (
        not recovers
    )
    assert ("data[no key]: Invalid value" in format_report(result)) is not recovers
