"""The watches of the public client. A reader's timeout does not cancel their attempts to connect."""

from collections.abc import Awaitable, Callable
from contextlib import suppress

from msgspec.structs import replace

from kube.apimachinery.errors import ApiError
from kube.apimachinery.watch import WatchEvent
from kube.base.unpatched import asyncio
from kube.client.errors import ClientClosedError
from kube.client.interface import ApiRequest, RequestOptions, Transport
from kube.client.keys import HasMetadata
from kube.client.resumable import PendingCalls, ResumableCall
from kube.client.watch import ClientWatch
from kube.client.watch_state import State, WatchStateMachine


class SingleRequestWatch[T: HasMetadata](ClientWatch[T]):
    def __init__(
        self,
        transport: Transport,
        request: Callable[[], Awaitable[ApiRequest]],
        buffer: int | None,
        resource_version: str,
        pending: PendingCalls,
    ) -> None:
        super().__init__(transport, request, buffer, resource_version)
        self._attempt = ResumableCall[None](pending)

    async def start(self) -> None:
        if self._handle is None and not self._ended:
            try:
                await self._attempt.run(super().start)
            except ClientClosedError:
                if not self.ended:
                    raise

    async def aclose(self) -> None:
        await super().aclose()
        await self._attempt.aclose()


class ResumingWatch[T: HasMetadata](ClientWatch[T]):
    """Sends the requests of a ``WatchStateMachine``. A caller's timeout may cancel a read at any await."""

    def __init__(
        self,
        transport: Transport,
        request: Callable[[], Awaitable[ApiRequest]],
        options: RequestOptions,
        pending: PendingCalls,
    ) -> None:
        self._machine = WatchStateMachine(options)
        super().__init__(transport, request, None, self._machine.position)
        self._build_request = request
        self._stream: ClientWatch[T] | None = None
        self._attempt = ResumableCall[None](pending)
        self._retry_at = 0.0
        self._closing = asyncio.Event()

    async def start(self) -> None:
        if not self._machine.was_accepted:
            await self._connect()

    async def aclose(self) -> None:
        await super().aclose()
        self._closing.set()
        if self._stream is not None:
            await self._stream.aclose()
        await self._attempt.aclose()

    async def __anext__(self) -> WatchEvent[T]:
        await self.start()
        while not self._events:
            await self._connect()
            if self._ended or self._stream is None:
                raise StopAsyncIteration
            try:
                self._events.extend(self._machine.on_event(await anext(self._stream)))
            except StopAsyncIteration:
                self._schedule_retry(None)
            except ApiError as error:
                self._schedule_retry(error)
        event = self._events.popleft()
        if not self._events:  # only the existing objects arrive together
            self.resource_version = self._machine.position
        return event

    async def _connect(self) -> None:
        while self._stream is None and not self._ended:
            if self._retry_at > asyncio.get_running_loop().time():
                with suppress(TimeoutError):
                    async with asyncio.timeout_at(self._retry_at):
                        await self._closing.wait()
                        return
            try:
                await self._attempt.run(self._open_stream)
            except ApiError as error:
                self._schedule_retry(error)

    async def _open_stream(self) -> None:
        machine = self._machine
        request = await self._build_request()
        if machine.state is State.LIST:
            listing = replace(request, verb="list", options=machine.build_list_options())
            self._events.extend(machine.on_listed(await self._transport.call(listing)))
        stream = ClientWatch[T](
            self._transport, replace(request, options=machine.build_watch_options()), None
        )
        await stream.start()
        self._stream = stream
        machine.on_stream_accepted()
        if self._ended:
            await stream.aclose()

    def _schedule_retry(self, error: ApiError | None) -> None:
        self._stream = None
        if self._ended or (isinstance(error, ClientClosedError) and self._machine.was_accepted):
            self._ended = True
            return
        try:
            delay = self._machine.on_stream_ended(error)
        except ApiError:
            self._ended = True
            self._events.clear()
            raise
        self._retry_at = asyncio.get_running_loop().time() + delay if delay else 0.0
