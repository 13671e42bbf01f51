"""etcd's API has no compare-and-swap, so Kubernetes sends each write as a transaction of one fixed shape."""

from kube.etcd.protobuf import messages
from kube.store.requests import OptimisticPut


def build_optimistic_put_request(put: OptimisticPut, *, get_on_failure: bool = True) -> messages.TxnRequest:
    request = messages.TxnRequest()
    compare = request.compare.add()
    compare.key = put.key
    compare.target = messages.Compare.MOD
    compare.mod_revision = put.mod_revision
    write = request.success.add().request_put
    write.key = put.key
    write.value = put.value
    write.lease = put.lease
    if get_on_failure:
        request.failure.add().request_range.key = put.key
    return request


def parse_optimistic_put_request(request: messages.TxnRequest) -> OptimisticPut | None:
    """The inverse of ``build_optimistic_put_request``. Returns None for any other transaction."""
    compares, success = request.compare, request.success
    if len(compares) != 1 or len(success) != 1:
        return None
    write = success[0].request_put
    put = OptimisticPut(write.key, write.value, compares[0].mod_revision, write.lease)
    if request != build_optimistic_put_request(put, get_on_failure=bool(request.failure)):
        return None
    return put
