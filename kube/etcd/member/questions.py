"""Sends requests to other etcd members, to run an operation on the leader or to get a hash of a member's data."""

from collections.abc import Callable

from kube.base.unpatched import asyncio
from kube.etcd.peer.messages import Answer, Ask, Question, deserialize_error
from kube.store.errors import RequestTimeoutError, StoreError


class PeerRequestClient:
    """Sends requests to other members and matches their responses."""

    def __init__(self, member: int, say: Callable[[Question], bool], first_number: int) -> None:
        """``say`` is a function that sends a message and returns False if it was dropped. Requests are
        numbered upwards from ``first_number``, which should be random so that numbers are not reused after a
        restart.
        """
        self._member = member
        self._send_message = say
        self._number = first_number
        self._waiting: dict[int, tuple[int, asyncio.Future[float | int | None]]] = {}

    async def request(self, leader: int, ask: Ask, seconds: float) -> float | int | None:
        """Sends a request and returns the result. Raises the peer's error, or RequestTimeoutError if there is
        no response.
        """
        self._number += 1
        number = self._number
        future: asyncio.Future[float | int | None] = asyncio.get_running_loop().create_future()
        self._waiting[number] = (leader, future)
        try:
            if not self._send_message(Question(leader, self._member, number, ask)):
                raise RequestTimeoutError
            async with asyncio.timeout(seconds):
                return await future
        except TimeoutError:
            raise RequestTimeoutError from None
        finally:
            del self._waiting[number]

    def handle_response(self, response: Answer) -> None:
        leader, future = self._waiting.get(response.number, (0, None))
        if future is None or future.done() or leader != response.from_:
            return
        if response.error is None:
            future.set_result(response.value)
        else:
            future.set_exception(deserialize_error(response.error))

    def on_peer_disconnected(self, peer: int) -> None:
        self._fail_pending(RequestTimeoutError, peer)

    def fail_all(self, error: type[StoreError]) -> None:
        self._fail_pending(error, 0)

    def _fail_pending(self, error: type[StoreError], peer: int) -> None:
        for leader, future in self._waiting.values():
            if peer in {0, leader} and not future.done():
                future.set_exception(error())
