"""Which logs show that the operator keeps failing to reconcile an object."""

import pytest

from kube.shake.core.backoff import find_failing_reconciles
from kube.shake.core.records import ObjectRef

SHOP = ObjectRef("Shop", "default", "shop")
CONSOLE = 'ERROR\tReconciler error\t{"controllerKind": "Shop", "name": "shop", "error": "no server"}\n'


@pytest.mark.parametrize(
    ("line", "error"),
    [
        (CONSOLE, "no server"),
        ('{"level":"error","msg":"Reconciler error","name":"shop","error":"no \\"db\\""}\n', 'no \\"db\\"'),
        ('{"msg":"Reconciler error","request":"default/shop","error":"no server"}\n', "no server"),
        ('E0102 c.go:1] "Reconciler error" err="no server" controllerKind="Shop" name="shop"\n', "no server"),
        ("Reconciler error name=shop\n", "Reconciler error name=shop"),
        (CONSOLE.replace('"shop"', '"shop-2"'), None),
        (CONSOLE.replace('"Shop"', '"ShopBackup"'), None),
        (CONSOLE.replace("Reconciler error", "Waiting"), None),
        (CONSOLE.replace("no server", "the object has been modified; please apply your changes"), None),
    ],
)
def test_an_error_counts_if_it_names_the_object(line: str, error: str | None) -> None:
    assert find_failing_reconciles([SHOP], line * 5, line).get(SHOP) == error


@pytest.mark.parametrize(("failures", "recent", "is_failing"), [(5, 1, True), (4, 4, False), (50, 0, False)])
def test_an_error_must_recur_and_follow_the_last_write(failures: int, recent: int, is_failing: bool) -> None:
    assert bool(find_failing_reconciles([SHOP], CONSOLE * failures, CONSOLE * recent)) is is_failing
