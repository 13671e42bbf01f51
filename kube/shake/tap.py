"""Intercepts the requests between all clients and the API server, at the same hook as the test bench's rules.
It records one run and injects its fault.
"""

import asyncio
import re
from collections.abc import Awaitable, Callable
from contextlib import nullcontext, suppress
from functools import partial
from math import inf
from typing import Any, Final, TypeVar, cast

from msgspec.structs import replace

from kube.actors.cluster.cluster import Cluster
from kube.api.resources import Resource
from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.core_v1 import Secret
from kube.apimachinery.errors import ApiError, NotFoundError, timeout
from kube.apiserver.authentication.interface import ALL_AUTHENTICATED, MASTERS
from kube.apiserver.endpoints.resources import status_of
from kube.apiserver.http.messages import ConnectionDroppedError
from kube.apiserver.interception import Call, OpenWatch
from kube.apiserver.registry.rest import ObjectResult, Result, StatusResult
from kube.apiserver.request_log import LoggedRequest
from kube.apiserver.storage.interface import ListResult
from kube.apiserver.testbench.injection import LateWatch
from kube.apiserver.testbench.rules import RuleSpec
from kube.client.interface import Patch, Request, WatchSink
from kube.shake.core.injection import Injection
from kube.shake.core.masks import LEADER, SUFFIX_LENGTH, TOUCH, Fields, Masks, spelled
from kube.shake.core.pace import PaceMeter
from kube.shake.core.records import Read, Ref, Write, Writer
from kube.why.secrets import spellings

T = TypeVar("T")

OPERATOR: Final = UserInfo(username="shake:operator", groups=(MASTERS, ALL_AUTHENTICATED))
TEST: Final = UserInfo(username="shake:test", groups=(MASTERS, ALL_AUTHENTICATED))
CHECKPOINT: Final = "kube-shake-checkpoint"
"""A test request for an object with this name blocks until a checkpoint is taken, as the test's deletions do."""
_NAMES_VERSION: Final = re.compile(rb'"resourceVersion"\s*:\s*"\d')
_WEBHOOK_RETRY_SECONDS: Final = 0.2


class Tap:
    """Records requests and injects faults; implements ``Disturber``. ``kill`` kills the operator immediately,
    and ``user`` is the operator's username.
    """

    def __init__(
        self,
        cluster: Cluster,
        injection: Injection,
        meter: PaceMeter,
        masks: Masks,
        kill: Callable[[], None],
        *,
        user: str = OPERATOR.username,
    ) -> None:
        self._user = user
        self._writers: dict[str, Writer] = {user: "operator", TEST.username: "test"}
        self._forbidden: set[str] = set()
        self._authorized: set[str] = set()
        self.suffixes: set[str] = set()
        self.secrets: set[str] = set()
        self.changes = 0
        """The number of writes that have changed something."""
        self.unanswered = 0
        """The number of in-flight reads and writes."""
        self.has_called = False
        """Whether the operator has sent a request since its last start."""
        self.watches: set[str] = set()
        self.accepts_stale_lists = False
        self.locks: set[tuple[str, str, str]] = set()
        """The (resource, namespace, name) of each leader election lock that the operator has written."""
        self.gate: asyncio.Event | None = None
        """While this is not None, the test's deletions block on it."""
        self._needs_checkpoint = False
        self._test_writes = 0
        """The number of the test's in-flight writes."""
        self._cluster = cluster
        self._injection = injection
        self._meter = meter
        self._masks = masks
        self._kill = kill
        self._fields: dict[tuple[str, str, str], Fields] = {}
        self._deleted: set[str] = set()
        """The UIDs of objects that have been deleted or that the garbage collector will delete."""
        self._late: list[LateWatch] = []

    def open_watches(self) -> list[OpenWatch]:
        """Returns the operator's open watches."""
        return [each for each in self._cluster.loopback.interceptor.watches if each.call.user == self._user]

    def note_response(self, request: LoggedRequest) -> None:
        """Records the operator's requests that authorization denied, which never reach ``disturb``."""
        if request.status == 403 and request.user == self._user:
            self._forbidden.add(_permission(request))

    @property
    def refusals(self) -> frozenset[str]:
        return frozenset(self._forbidden - self._authorized)

    def ref(self, kind: str, namespace: str, name: str) -> Ref:
        return Ref(kind, self._masks.plain(namespace, self.suffixes), self._masks.plain(name, self.suffixes))

    def note_secret(self, obj: object) -> None:
        if isinstance(obj, Secret):
            self.secrets.update(spellings([obj]))

    async def disturb(self, call: Call, send: Callable[[], Awaitable[T]], watch: OpenWatch | None) -> T:
        request, by = call.request, self._writers.get(call.user, "cluster")
        if by == "operator":
            # Watches, Events and Lease renewals are background traffic, so they don't count as operator work.
            is_work = watch is None and request.resource.kind != "Event" and not self._is_lock(call)
            if is_work or not self.has_called:
                self._meter.record_request()
            self.has_called = True
        if watch is not None:
            if by == "operator":
                self.watches.add(request.resource.kind)
                if request.resource.kind in self._injection.lagging:
                    self._hold(watch)
            return await send()
        if by == "operator" and request.verb == "list" and request.options.resource_version == "0":
            self.accepts_stale_lists = True
            if self._injection.serves_old_lists:
                return cast("T", await self._stale_list(request))
        if by == "test" and (request.verb.startswith("delete") or request.name == CHECKPOINT):
            self._needs_checkpoint |= request.name == CHECKPOINT
            await self._checkpoint()
        is_write = call.logged(0).is_write
        self.unanswered += 1
        self._test_writes += is_write and by == "test"
        try:
            if is_write:
                return await self._write(call, by, send)
            return await (self._read(call, send) if by == "operator" else send())
        finally:
            self.unanswered -= 1
            self._test_writes -= is_write and by == "test"

    def _is_lock(self, call: Call) -> bool:
        resource, metadata = call.request.resource, getattr(call.request.body, "metadata", None)
        return (
            resource.kind == "Lease"
            or LEADER in (getattr(metadata, "annotations", None) or ())
            or (resource.plural, call.request.namespace, call.name) in self.locks
        )

    # -- reads

    async def _read(self, call: Call, send: Callable[[], Awaitable[T]]) -> T:
        """Sends the read before injecting any fault, because the result determines whether this read is the
        fault's target.
        """
        try:
            answer = await send()
        except NotFoundError:
            self._record_read(call, has_found=False)
            raise
        if (result := call.result) is not None:  # logs and proxied requests have no result
            self._record_read(call, has_found=not isinstance(result, ListResult) or bool(result.entries))
        return answer

    def _record_read(self, call: Call, *, has_found: bool) -> None:
        """Records the read, and raises the injected error if the read is the fault's target."""
        request = call.request
        if self._masks.hides(request.resource.kind) or self._is_lock(call):
            return
        ref = self.ref(
            request.resource.kind, request.namespace if request.resource.namespaced else "", request.name
        )
        # Count an in-flight write too: the operator may see its watch event before the test receives the
        # response.
        step = self._injection.test_steps + (self._test_writes > 0)
        match self._injection.record_read(Read(request.verb, ref, has_found, step)):
            case "fail-read":
                raise RuleSpec(action="fail", status=500).error(call)
            case "timeout-read":
                raise timeout("request did not complete within the allotted timeout")

    # -- writes

    async def _checkpoint(self) -> None:
        if self._needs_checkpoint:
            self._needs_checkpoint, self.gate = False, asyncio.Event()
        if self.gate is not None:
            deadline = self._cluster.loopback.interceptor.deadline
            with deadline.suspended() if deadline else nullcontext():  # settling may take minutes
                await self.gate.wait()

    def open_gate(self) -> None:
        gate, self.gate = self.gate, None
        if gate is not None:
            gate.set()

    async def _write(self, call: Call, by: Writer, send: Callable[[], Awaitable[T]]) -> T:
        request = call.request
        is_generated = request.verb == "create" and not (request.name or request.body.metadata.name)
        namespace = request.namespace if request.resource.namespaced else ""
        write = Write(
            by=by,
            verb=request.verb,
            ref=self.ref(request.resource.kind, namespace, call.name + "*" * is_generated),
            subresource=request.subresource,
            is_conditional=_is_conditional(request),
        )
        if by == "operator" and self._is_lock(call):
            self.locks.add((request.resource.plural, namespace, call.name))
        self.note_secret(request.body)  # the client may log the Secret even if the write fails
        first_action = self._injection.action_at(write)
        try:
            await self._before(first_action, call, by)
            answer = await (self._past_webhooks(send) if by == "test" else send())
        except ApiError as error:
            # Admission also responds with 403. The only RBAC denial that gets this far is for privilege
            # escalation.
            if by == "operator" and error.code == 403 and "not currently held" not in error.message:
                self._authorized.add(_permission(call.logged(403)))
            self._record(refused := replace(write, status=error.code, changed=False))
            if self._injection.catches_up_after(refused):
                self.changes += 1  # resets the quiet timer, giving the operator time to retry
                self.catch_up(write.ref.kind)
            raise
        write = self._carried_out(write, call, is_generated=is_generated)
        action = self._injection.action_at(write) if write.changed else None
        if action not in ("kill", "lose-answer"):
            self._record(write)
            if first_action == "hide":
                self._injection.hidden = write.ref
            return answer
        self._record(replace(write, status=0))
        self._injection.begin()
        if action == "kill":
            self._kill_operator()
        raise ConnectionDroppedError("the connection was closed before the response")

    def _kill_operator(self) -> None:
        self._injection.kill()
        self._kill()

    async def _before(self, action: str | None, call: Call, by: Writer) -> None:
        request = call.request
        if action == "fail":
            self._injection.begin()
            raise RuleSpec(action="fail", status=500).error(call)
        if action == "conflict" and _is_conditional(request):
            # Really modify the object, because after a conflict the operator may rely on receiving a watch
            # event.
            self._injection.begin()
            await touch(self._cluster, request.resource, request.namespace, request.name)
        elif action == "hide":
            self._injection.begin()
            self.lag(request.resource.kind)
        elif action == "kill" and by == "test":
            self._kill_operator()
        elif action == "stale":
            self._injection.old_revision = await self._cluster.store.current_revision()

    async def _past_webhooks(self, send: Callable[[], Awaitable[T]]) -> T:
        """Retries a write by the test while a killed operator's webhooks are unavailable, since that outage
        is not an operator bug.
        """
        while True:
            try:
                return await send()
            except ApiError as error:
                if not (self._injection.was_killed and "failed calling webhook" in str(error)):
                    raise
            self.unanswered -= 1  # otherwise the operator's restart would wait for this write
            try:
                await asyncio.sleep(_WEBHOOK_RETRY_SECONDS)
            finally:
                self.unanswered += 1

    def _carried_out(self, write: Write, call: Call, *, is_generated: bool) -> Write:
        """Returns the write with its status code and changed fields filled in."""
        result, kind = call.result, write.ref.kind
        status = 200 if result is None else status_of(result)  # exec and proxy requests have no result
        logged = call.logged(status)
        if isinstance(result, ObjectResult):
            self.note_secret(result.object)
        if not logged.changed or self._masks.hides(kind) or self._is_lock(call):
            return replace(write, status=status, changed=False)
        if is_generated:
            self.suffixes.add(logged.name[-SUFFIX_LENGTH:])
        write = replace(write, status=status, created=status == 201 and not write.subresource)
        write = self._with_orphan_mark(write, result)
        key = (kind, logged.namespace, logged.name)
        if write.is_deletion or not isinstance(result, ObjectResult) or result.object.kind != kind:
            self._fields.pop(key, None)
            return write
        old = self._fields.get(key)
        new = self._fields[key] = self._masks.fields(kind, result.encoded, self.suffixes)
        if old is None or write.created:
            return write
        fields = tuple(spelled(path) for path in sorted({*old, *new}) if old.get(path) != new.get(path))
        # The response to a write that removes the last finalizer may show the object unchanged.
        is_last = result.object.metadata.deletion_timestamp is not None and write.by != "cluster"
        return replace(write, fields=fields, changed=bool(fields) or is_last)

    def _with_orphan_mark(self, write: Write, result: Result | None) -> Write:
        if isinstance(result, StatusResult) and write.is_deletion and result.status.details:
            self._deleted.add(result.status.details.uid)
        elif isinstance(result, ObjectResult) and (write.created or write.is_deletion):
            metadata = result.object.metadata
            owners = {each.uid for each in metadata.owner_references}
            write = replace(write, is_orphan=write.created and bool(owners) and owners <= self._deleted)
            if write.is_orphan or write.is_deletion:
                self._deleted.add(metadata.uid)
        return write

    def _record(self, write: Write) -> None:
        self._injection.record(write, self._meter.elapsed)
        if write.changed:
            self._meter.record_change(by_operator=write.by == "operator")
        self.changes += write.changed
        self._needs_checkpoint |= write.by == "test" and write.changed and not write.is_deletion

    # -- watches and lists

    def lag(self, kind: str) -> None:
        """Withholds watch events of this kind from the operator."""
        self._injection.lagging.add(kind)
        for watch in self.open_watches():
            if watch.call.request.resource.kind == kind:
                self._hold(watch)

    def _hold(self, watch: OpenWatch) -> None:
        late = LateWatch(
            cast("WatchSink", watch.sink), partial(self._delay, watch.call.request.resource.kind)
        )
        late.handle, watch.sink = watch, late
        self._late.append(late)

    def _delay(self, kind: str) -> float:
        if kind not in self._injection.lagging:
            return 0.0
        self._injection.hold(kind)
        return inf

    async def _stale_list(self, request: Request) -> Any:
        revision = str(self._injection.old_revision)
        options = replace(request.options, resource_version=revision, resource_version_match="Exact", limit=0)
        self._injection.hold(request.resource.kind)
        instance = self._cluster.loopback.instance
        assert instance is not None
        return await instance.local.call(replace(request, options=options), OPERATOR, [])

    def catch_up(self, kind: str = "") -> None:
        """Delivers the withheld events of one kind, or of all kinds. For the ``hide`` fault, drops the events
        and expires the watches instead.
        """
        # Deliver the kinds that the test writes first. Otherwise a race would decide whether the operator
        # sees new children with an old spec.
        first = {each.ref.kind for each in self._injection.writes if each.by == "test"}
        held = [(each, cast("OpenWatch", each.handle).call) for each in self._late if not each.over]
        for late, call in sorted(held, key=lambda each: each[1].request.resource.kind not in first):
            if kind not in ("", call.request.resource.kind):
                continue
            if self._injection.action == "hide":
                late.fail(RuleSpec(action="expire-watches").error(call))
            else:
                late.flush(everything=True)


def _permission(request: LoggedRequest) -> str:
    plural, slash, part = request.resource.partition("/")
    resource = ".".join(filter(None, (plural, request.group))) + slash + part
    return f"{request.verb} {resource}" + f" in {request.namespace}" * bool(request.namespace)


def _is_conditional(request: Request) -> bool:
    if isinstance(request.body, Patch):
        return _NAMES_VERSION.search(request.body.data) is not None
    return request.verb == "update" and bool(request.body.metadata.resource_version)


async def touch(cluster: Cluster, resource: Resource, namespace: str, name: str) -> None:
    """Bumps an object's resourceVersion without changing its content. Does nothing if the object does not exist."""
    patch = partial(cluster.reader.patch, resource, name, namespace=namespace, type="merge")
    with suppress(NotFoundError):
        for value in ("", None):
            await patch({"metadata": {"annotations": {TOUCH: value}}})
