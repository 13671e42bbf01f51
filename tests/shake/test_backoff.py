"""Operators whose reconcile keeps failing, and that log and back off as controller-runtime does."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any

import pytest

from kube import ApiError, Client, Informer, NotFoundError
from kube.shake.core.report import format_report
from kube.shake.programs import FunctionProgram
from tests.shake import test_samples
from tests.shake.test_shaker import forever, found, put, shaken

pytestmark = pytest.mark.long


class ReconcileError(Exception):
    pass


class Log:
    def __init__(self) -> None:
        self.text = ""

    def add_error(self, name: str, error: object) -> None:
        self.text += f'Reconciler error {{"name": "{name}", "error": "{error}"}}\n'


@pytest.fixture
def log(monkeypatch: pytest.MonkeyPatch) -> Log:
    """Gives an async function the log that a process has."""
    log = Log()
    monkeypatch.setattr(FunctionProgram, "read_output", lambda _, offset=0: log.text[offset:])
    monkeypatch.setattr(FunctionProgram, "output_size", lambda _: len(log.text))
    return log


def controller(
    log: Log, reconcile: Callable[[Client], Awaitable[None]]
) -> Callable[[Client], Awaitable[None]]:
    """Takes 3 s to start, and watches only the order. After eight quick retries, the next one comes after 1,000 s."""

    async def run(client: Client) -> None:
        log.text, failures, changed = "", 0, asyncio.Event()
        await asyncio.sleep(3)
        async with Informer[Any](client, "configmaps", field_selector="metadata.name=order") as orders:
            orders.listen(lambda _, new: changed.set() if new else None)
            while await changed.wait():
                changed.clear()
                try:
                    await reconcile(client)
                except (ApiError, ReconcileError) as error:
                    log.add_error("order", error)
                    failures += 1
                    asyncio.get_running_loop().call_later(0.01 if failures <= 8 else 1000, changed.set)

    return run


async def order_and_pay(client: Client) -> None:
    await put(client, "order")
    await client.wait_for("cm", "invoice", lambda _: True, timeout=60)
    await asyncio.sleep(1)
    await put(client, "payment")


async def is_paid(client: Client) -> bool:
    return bool(await client.list("cm", field_selector="metadata.name=payment"))


@pytest.mark.parametrize("forgets", [False, True])
def test_a_retry_that_is_due_in_minutes_counts_as_done(log: Log, forgets: bool) -> None:
    # Without faults the payment arrives during the long back-off. After a kill it is there before the restart.
    async def reconcile(client: Client) -> None:
        if await put(client, "invoice") or not forgets:
            await put(client, "label")
        if await is_paid(client):
            await put(client, "parcel")
        raise ReconcileError("the carrier is down")

    result = shaken(controller(log, reconcile), order_and_pay, only="kill:create * default/invoice")
    assert found(result) == [
        "the reconcile of ConfigMap default/order always fails",
        *["ConfigMap default/label is missing"] * forgets,
    ]
    assert [each.verdict for each in result.outcomes] == ["finding" if forgets else "not confirmed"]
    assert result.notes[-1] == (
        "The reconcile of ConfigMap default/order fails even without faults, so the code after this error was not "
        "tested: the carrier is down"
    )


def test_an_operator_that_ignores_updates_of_its_object_retries_at_an_event_of_a_child(log: Log) -> None:
    seen = []

    async def operator(client: Client) -> None:
        order = await client.wait_for("cm", "order", lambda _: True, timeout=None)
        await client.create(
            {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "invoice"}}, owner=order
        )
        async with Informer[Any](client, "configmaps", field_selector="metadata.name=invoice") as invoices:
            invoices.listen(lambda old, new: seen.append(new.metadata.annotations) if old else None)
            for _ in range(5):
                log.add_error("order", "the carrier is down")
            await forever()

    shaken(operator, order_and_pay, budget=1)
    assert seen == [{}]  # in the first run; the second one matches it without a retry


def test_an_operator_that_has_recovered_gets_no_extra_event(log: Log) -> None:
    """Any event would make up for the missing requeue, and hide the bug."""

    async def reconcile(client: Client) -> None:
        if log.text.count("\n") < 6:
            raise ReconcileError("not ready yet")
        await put(client, "invoice")
        with suppress(ApiError):
            await put(client, "label")

    result = shaken(controller(log, reconcile), order_and_pay, only="fail:create * default/label")
    assert found(result) == ["ConfigMap default/label is missing"], format_report(result)
    assert "fails even without faults" not in format_report(result)


@pytest.mark.parametrize(
    ("change", "fails_from", "verdict"),
    [
        pytest.param("replicas", 1, "not confirmed", id="an old error and no rollout"),
        pytest.param("replicas", 2, "finding", id="an error that the change causes"),
        pytest.param("public", 1, "finding", id="an old error and another bug"),
    ],
)
def test_a_rollout_that_comes_after_a_lasting_error_is_not_a_finding(
    log: Log, change: str, fails_from: int, verdict: str
) -> None:
    class Shops(test_samples.Shops):
        """Never scales down, and fails while its Deployment has ``fails_from`` replicas or more."""

        async def __call__(self, client: Client) -> None:
            log.text = ""
            await super().__call__(client)

        async def reconcile(self, client: Client, shop: Any) -> None:
            replicas, annotations = 0, {}
            with suppress(NotFoundError):
                deployment = await client.get("deployment", "shop")
                replicas, annotations = deployment.spec.replicas, deployment.metadata.annotations
            if replicas <= shop.spec["replicas"]:
                await super().reconcile(client, shop)
                if (
                    not replicas
                ):  # this label differs from that of a fresh object, before the rollout is missed
                    await client.patch(
                        "cm", "shop", {"metadata": {"labels": {"first": str(shop.spec["replicas"])}}}
                    )
            elif "shrink" not in annotations:
                await client.patch("deployment", "shop", {"metadata": {"annotations": {"shrink": "later"}}})
            for _ in range(5 * (replicas >= fails_from)):
                log.add_error("shop", "no server has started")

    result = test_samples.shaken(Shops("never switches off"), only=f"change:* set spec.{change} *")
    (outcome,) = result.outcomes
    assert outcome.verdict == verdict, format_report(result)
    assert outcome.reason.endswith("no server has started") is (verdict == "not confirmed")
