"""The server executes Kubernetes' compare-and-swap as an optimistic put, with the response of a transaction."""

from typing import Any

import pytest

from kube.etcd.protobuf import messages
from kube.etcd.protobuf.optimistic_put import parse_optimistic_put_request
from kube.etcd.server.convert import parse_txn_request
from kube.etcd.server.kv_service import KVService
from kube.store.errors import RequestTooLargeError
from kube.store.requests import OptimisticPut, request_size
from tests.etcd.server.conftest import Serve

UNCHANGED = {"key": b"a", "target": messages.Compare.MOD, "mod_revision": 2}
PUT = {"request_put": {"key": b"a", "value": b"new"}}
GET = {"request_range": {"key": b"a"}}


def swap(**changes: Any) -> messages.TxnRequest:
    parts: dict[str, Any] = {"compare": [UNCHANGED], "success": [PUT], "failure": [GET]}
    return messages.TxnRequest(**parts | changes)


@pytest.mark.parametrize("failure", [[GET], []], ids=["update", "create"])
@pytest.mark.parametrize("revision", [0, 2])
def test_the_writes_of_kubernetes_are_recognized(failure: list[object], revision: int) -> None:
    request = swap(compare=[UNCHANGED | {"mod_revision": revision}], failure=failure)
    request.success[0].request_put.lease = 7
    assert parse_optimistic_put_request(request) == OptimisticPut(b"a", b"new", revision, 7)


@pytest.mark.parametrize(
    "changes",
    [
        {"compare": []},
        {"compare": [UNCHANGED, UNCHANGED]},
        {"compare": [UNCHANGED | {"key": b"b"}]},
        {"compare": [UNCHANGED | {"range_end": b"b"}]},
        {"compare": [UNCHANGED | {"result": messages.Compare.LESS}]},
        {"compare": [UNCHANGED | {"target": messages.Compare.CREATE}]},
        {"success": []},
        {"success": [PUT, GET]},
        {"success": [{"request_delete_range": {"key": b"a"}}]},
        {"success": [{"request_put": {"key": b"a", "prev_kv": True}}]},
        {"success": [{"request_put": {"key": b"a", "ignore_lease": True}}]},
        {"failure": [PUT]},
        {"failure": [GET, GET]},
        {"failure": [{"request_range": {"key": b"b"}}]},
        {"failure": [{"request_range": {"key": b"a", "keys_only": True}}]},
    ],
)
def test_a_transaction_with_any_other_part_is_not_an_optimistic_put(changes: dict[str, Any]) -> None:
    assert parse_optimistic_put_request(swap(**changes)) is None


@pytest.mark.parametrize("failure", [[GET], []], ids=["update", "create"])
async def test_the_responses_equal_those_of_a_general_transaction(
    serve: Serve, failure: list[object]
) -> None:
    optimistic = KVService((await serve()).store)
    general = KVService((await serve()).store)
    for revision, succeeds in [(2, False), (0, True), (0, False), (2, True), (2, False), (-1, False)]:
        compare = UNCHANGED | {"mod_revision": revision}
        response = await optimistic.txn(swap(compare=[compare], failure=failure))
        assert response.succeeded is succeeds
        assert response == await general.txn(swap(compare=[compare, compare], failure=failure))


@pytest.mark.parametrize("failure", [[GET], []], ids=["update", "create"])
async def test_the_size_limit_is_that_of_a_general_transaction(serve: Serve, failure: list[object]) -> None:
    request = swap(success=[{"request_put": {"key": b"a", "value": bytes(2000)}}], failure=failure)
    service = KVService((await serve(max_request_bytes=request_size(parse_txn_request(request)))).store)
    await service.txn(request)
    request.success[0].request_put.value += b"!"
    with pytest.raises(RequestTooLargeError):
        await service.txn(request)
