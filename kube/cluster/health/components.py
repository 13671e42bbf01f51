"""Checks the actors of the cluster and of its host program, and the watches that feed them."""

from collections.abc import Iterator, Mapping
from typing import Final

from kube.actors.controller import ControllerActor
from kube.actors.runtime.ask import Reply
from kube.actors.runtime.cell import ActorCell
from kube.actors.runtime.supervision import ActorState
from kube.actors.runtime.system import ActorSystem, walk_subtrees
from kube.apiserver.backend.watch import OpenWatch
from kube.base.concurrency.checkpoints import iter_batches_with_checkpoints
from kube.cluster.health.interface import CheckedCluster
from kube.cluster.health.rules import WORKLOAD_KINDS
from kube.dashboard.control_plane.sockets import SocketBacklog, sample_backlogs
from kube.health.ledger import (
    BACKLOG_SECONDS,
    HUNG_SECONDS,
    RECENT_SECONDS,
    RECOVERY_SECONDS,
    HealthEntry,
    Ledger,
    Recurrence,
    WaitTracker,
)
from kube.health.locations import describe_wait

_CELL_COST_MICROSECONDS: Final = 5
_LISTED_IN_OTHER_AREAS: Final = ("kubelet-", "store-")
_WORKLOAD_KINDS: Final = frozendict({kind.lower(): kind for kind in WORKLOAD_KINDS})
"""By the name of their controller, whose failures are judged with the workload that they concern."""
_RUNS: Final = "it runs, and keeps up with its work"


async def check_components(cluster: CheckedCluster, waits: WaitTracker, ledger: Ledger) -> None:
    system, config = cluster.system, cluster.config
    cells = system.components.cells
    expected = {"api-server": True, "scheduler": config.scheduler, "controller-manager": config.controllers}
    for name, is_expected in expected.items():
        if is_expected and name not in cells and f"{name}-election" not in cells:
            ledger.record_outage("components", name, "it is stopped")
    async for batch in iter_batches_with_checkpoints(
        list(walk_subtrees(cells.values())), _CELL_COST_MICROSECONDS
    ):
        for cell in batch:
            entry = _judge_actor(cell, waits)
            top = cell.path.split("/")[1]
            if top.removesuffix("-election") in expected and cell.state is not ActorState.RUNNING:
                ledger.can_serve &= entry.status != "unhealthy"
            if entry.status != "healthy":
                ledger.entries["components", cell.path[1:]] = entry
            elif cell.path[1:] == top and not top.startswith(_LISTED_IN_OTHER_AREAS):
                ledger.entries["components", top] = entry
    for rule in cluster.list_faults():
        if rule.hits != (rule.spec.times or (1 if rule.spec.nth else None)):
            detail = f"cluster.faults injects {rule.spec.action} ({rule.hits} hits)"
            ledger.open_entry("components", f"fault {rule.id}").record("unhealthy", detail)


async def check_application_actors(system: ActorSystem, waits: WaitTracker, ledger: Ledger) -> None:
    cells = list(walk_subtrees(system.list_application_cells()))
    async for batch in iter_batches_with_checkpoints(cells, _CELL_COST_MICROSECONDS):
        for cell in batch:
            ledger.entries["your code", f"actor {cell.path[1:]}"] = _judge_actor(cell, waits)
    for path, reason in system.given_up.items():
        if system.lookup(path) is None:
            ledger.open_entry("your code", f"actor {path[1:]}").record("unhealthy", reason)
    for info in system.abandoned:
        # A caller or a parent has dealt with the others.
        age = system.clock.monotonic() - info.failed_at
        if age < RECENT_SECONDS and system.lookup(info.path) is None:
            detail = f"it has ended after a failure: {info.last_failure}"
            ledger.open_entry("your code", f"actor {info.path[1:]}").record("not checked", detail)


def iter_workload_failures(system: ActorSystem) -> Iterator[tuple[str, str, str]]:
    """Yields the kind, the key and the last error of each workload that its built-in controller fails for."""
    managers = (
        cell for name, cell in system.components.cells.items() if name.startswith("controller-manager")
    )
    for cell in walk_subtrees(managers):
        if isinstance(cell.actor, ControllerActor) and (kind := _get_workload_kind(cell)):
            yield from ((kind, key, error) for key, error in cell.actor.list_failures().items())


def _get_workload_kind(cell: ActorCell) -> str | None:
    return _WORKLOAD_KINDS.get(cell.child.name) if cell.path.startswith("/controller-manager") else None


def _judge_crashes(cell: ActorCell, entry: HealthEntry) -> None:
    crashes = Recurrence(cell.crash_times)
    now, info = cell.system.clock.monotonic(), cell.info
    detail = f"it has crashed (restarts: {info.restarts}): {info.last_failure}"
    if info.handled > cell.handled_at_crash:
        is_recent = now - crashes.last_at < RECOVERY_SECONDS
    else:
        is_recent = now - crashes.last_at < RECENT_SECONDS
    if is_recent or crashes.is_ongoing(now):
        entry.record_failure(detail, is_current=crashes.is_ongoing(now))
    else:
        entry.notes.append(f"{detail} ({now - crashes.last_at:.0f} s ago)")


def _judge_actor(cell: ActorCell, waits: WaitTracker) -> HealthEntry:
    entry, info = HealthEntry(), cell.refresh_info()
    if cell.crash_times:
        _judge_crashes(cell, entry)
    if cell.state is not ActorState.RUNNING:
        seconds = waits.measure((cell.instance, cell.state), done=0, waiting=1)
        hook = cell.instance.running_hook
        detail = (
            f"it is {info.state}"
            if hook is None
            else describe_wait(f"it is {info.state}: its hook", hook, seconds)
        )
        entry.record_trouble(detail, seconds, HUNG_SECONDS)
    elif isinstance(cell.actor, ControllerActor):
        cell.actor.judge_queue(entry, with_failures=_get_workload_kind(cell) is None)
        cell.actor.judge_workers(entry)
    else:
        entry.record("healthy", _RUNS)
        _judge_handler(cell, entry)
    if info.depth:
        # At its usual pace, it needs under a second.
        is_moving = info.depth * info.busy < max(1, info.handled)
        waits.judge(
            cell,
            entry,
            f"messages wait in its mailbox ({info.depth:,})",
            done=info.handled,
            waiting=info.depth,
            is_moving=is_moving,
        )
    # A small mailbox never makes a message wait long, but it refuses or drops the others.
    is_full = info.depth >= max(1, 0.9 * info.capacity)
    if waits.measure((cell, "full"), done=0, waiting=is_full) >= BACKLOG_SECONDS and not cell.mailbox.senders:
        entry.record(
            "unhealthy",
            f"its mailbox of {info.capacity:,} stays full ({info.dead_letters:,} messages dropped)",
        )
    return entry


def _judge_handler(cell: ActorCell, entry: HealthEntry) -> None:
    turns, handling = cell.instance.turns, cell.mailbox.handling
    if turns.handler is None or handling is None:
        return
    seconds = cell.system.stopwatch() - turns.awaiting_since
    if seconds >= BACKLOG_SECONDS:
        # A long handler may be intended, as long as nothing waits for it.
        is_awaited = cell.mailbox.depth or (isinstance(handling[2], Reply) and seconds >= HUNG_SECONDS)
        entry.record(
            "unhealthy" if is_awaited else "not checked", describe_wait("its handler", turns.handler, seconds)
        )


def check_watches(watches: Mapping[int, OpenWatch], waits: WaitTracker, ledger: Ledger) -> None:
    entry = ledger.open_entry("components", "watches")
    entry.record("healthy", "no event is known to stay unread")
    # A browser freezes the tabs that are in the background.
    judged = {number: each for number, each in watches.items() if each.user_agent != "dashboard"}
    sockets = {
        number: SocketBacklog(each.addresses[0], each.addresses[1], each.measure_unread)
        for number, each in judged.items()
        if each.addresses
    }
    sample_backlogs(sockets.values())
    for number, watch in judged.items():
        client = watch.user_agent or watch.user.username
        detail = f"a watch of {watch.resource.plural} by {client} leaves events unread"
        if unread := len(watch.unread or ()):
            waits.judge(
                ("watch", number), entry, detail, done=watch.handle.delivered - unread, waiting=unread
            )
        elif (socket := sockets.get(number)) is not None:
            waits.judge(("socket", number), entry, detail, done=socket.position, waiting=socket.unread)
