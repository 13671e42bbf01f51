"""DefaultBinder: binds pods through ``pods/binding``."""

from collections.abc import Awaitable, Callable
from typing import Final

from kube.api.types.core_v1 import Binding, ObjectReference, Pod
from kube.apimachinery.errors import ApiError, is_internal_error, is_service_unavailable
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.client.errors import ConnectionFailedError
from kube.client.typed import TypedClient
from kube.scheduler.framework.cycle_state import CycleState
from kube.scheduler.framework.handle import no_op_sleep
from kube.scheduler.framework.status import SUCCESS, Code, Status

_RETRY_DELAYS: Final = (0.01, 0.05, 0.25)
"""The delay in seconds before each retry after a transient error."""


class DefaultBinder:
    name = "DefaultBinder"

    def __init__(
        self, client: TypedClient | None, sleep: Callable[[float], Awaitable[None]] = no_op_sleep
    ) -> None:
        self._client = client
        self._sleep = sleep

    async def bind(self, state: CycleState, pod: Pod, node_name: str) -> Status:
        assert self._client is not None, "a scheduler without a client cannot bind pods"
        metadata = pod.metadata
        binding = Binding(
            metadata=ObjectMeta(
                name=metadata.name,
                namespace=metadata.namespace,
                uid=metadata.uid,
                annotations=state.annotations,
            ),
            target=ObjectReference(kind="Node", name=node_name),
        )
        retries, is_unknown = 0, False
        while True:
            try:
                await self._client.bind(binding)
            except ApiError as error:
                # A request that failed earlier may still bind the pod, so never reset ``is_unknown``.
                is_unknown = is_unknown or _bind_may_have_succeeded(error)
                if retries == len(_RETRY_DELAYS) or not _is_transient(error):
                    return Status(Code.UNKNOWN if is_unknown else Code.ERROR, (str(error),))
            else:
                return SUCCESS
            await self._sleep(_RETRY_DELAYS[retries])
            retries += 1


def _is_transient(error: ApiError) -> bool:
    if isinstance(error, ConnectionFailedError):
        return error.refused
    return is_internal_error(error) or is_service_unavailable(error)


def _bind_may_have_succeeded(error: ApiError) -> bool:
    """Whether the API server may have bound the pod, or may still do so, although the request failed."""
    return error.code >= 500 and not (isinstance(error, ConnectionFailedError) and error.refused)
