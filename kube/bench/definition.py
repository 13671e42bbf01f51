"""The schema of a workload file. docs/reference/workload-files.md describes the fields. Does no I/O."""

import itertools
import re
from collections.abc import Iterator
from math import inf
from typing import Annotated, Any, Literal

from msgspec import Meta, Struct, field

from kube.api.readiness import parse_goal
from kube.apimachinery.config_files import ConfigFieldError
from kube.apimachinery.names import name_is_dns_label
from kube.base.chance import SeededRandom
from kube.kubelet.simulated.cluster_script import ClusterScript
from kube.scenarios.inputs.arrivals import generate_arrivals
from kube.scenarios.inputs.definition import Arrivals, Count, Manifest
from kube.scenarios.inputs.values import RatePerSecond, Seconds

ACTIONS = ("create", "patch", "scale", "churn", "delete", "get")
"""The steps that send requests."""
IDLE_SECONDS = Seconds(10)
MOST_CONNECTIONS = 10_000
_ALL_ACTIONS = (*ACTIONS, "idle", "restart")


class Workload(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    name: str
    manifest: Manifest
    count: Count = 1
    until: str = ""
    watch: bool = True
    copies: Literal["numbered", "namespaces"] = "numbered"

    def __post_init__(self) -> None:
        for problem in name_is_dns_label(self.name):
            raise ConfigFieldError("name", problem)
        if self.until and not self.watch:
            raise ConfigFieldError("until", "it can't be checked with watch: false")
        if self.until:
            try:
                parse_goal(self.until)
            except ValueError as error:
                raise ConfigFieldError("until", str(error)) from None


class Readers(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    get: RatePerSecond | None = None
    list: RatePerSecond | None = None


class Fault(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Stops a member of the store, or starts the one that was stopped in that role."""

    at: Seconds
    stop: Literal["leader", "follower"] | None = None
    start: Literal["leader", "follower", "all"] | None = None

    def __post_init__(self) -> None:
        if bool(self.stop) == bool(self.start):
            raise ValueError("a fault has either stop or start")


class Step(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    name: str = ""
    create: str = ""
    patch: str = ""
    scale: str = ""
    churn: str = ""
    delete: str = ""
    get: str = ""
    idle: str = ""
    restart: str = ""
    object: str = ""
    body: dict[str, Any] | None = field(name="with", default=None)
    type: Literal["strategic", "merge", "apply"] | None = None
    subresource: Literal["status"] | None = None
    replicas: Annotated[int, Meta(ge=0, le=1_000_000)] | None = None
    count: Count | str | None = None
    rate: RatePerSecond | None = None
    arrivals: Arrivals | None = None
    duration: Seconds | None = None
    connections: Annotated[int, Meta(ge=1, le=MOST_CONNECTIONS)] | None = None
    watchers: Annotated[int, Meta(ge=0, le=MOST_CONNECTIONS)] = 0
    readers: Readers = Readers()
    timeout: Seconds = Seconds(60)
    faults: tuple[Fault, ...] = ()

    def __post_init__(self) -> None:
        if sum(bool(getattr(self, name)) for name in _ALL_ACTIONS) != 1:
            raise ValueError(
                f"a step has exactly one of {', '.join(_ALL_ACTIONS)}, with the name of a workload"
            )
        if not self.has_load:
            for name in ("rate", "arrivals", "connections", "watchers", "faults"):
                if getattr(self, name):
                    raise ConfigFieldError(name, f"{self.action} sends no load")
            if self.readers != Readers():
                raise ConfigFieldError("readers", f"{self.action} sends no load")
        if bool(self.scale) != (self.replicas is not None):
            raise ConfigFieldError("replicas", "scale and replicas are given together")
        if bool(self.patch) != bool(self.body):
            raise ConfigFieldError("with", "patch names the workload and with holds the patch, so give both")
        for name in ("type", "subresource"):
            if getattr(self, name) and not self.patch:
                raise ConfigFieldError(name, "only a step with patch has this field")
        if isinstance(self.count, str) and not re.fullmatch(r"[1-9][0-9]{0,8} ?%", self.count):
            raise ConfigFieldError("count", "a number such as 100, or a share such as 20%, is expected")
        if self.rate and self.arrivals:
            raise ConfigFieldError("rate", "give either rate or arrivals")
        if self.arrivals and self.arrivals.trace:
            raise ConfigFieldError("arrivals", "only scenarios read traces: use poisson or burst", "trace")
        if self.duration is not None and not self.idle and (self.count or not self.is_paced):
            raise ConfigFieldError("duration", "it needs rate or arrivals, and replaces count")
        for name in ("duration", "timeout"):
            if getattr(self, name) == 0:
                raise ConfigFieldError(name, "it must be longer than 0 s")

    @property
    def action(self) -> str:
        return next(name for name in _ALL_ACTIONS if getattr(self, name))

    @property
    def has_load(self) -> bool:
        return not self.idle and not self.restart

    @property
    def patches_only_metadata(self) -> bool:
        return set(self.body or ()) == {"metadata"}

    @property
    def workload(self) -> str:
        return str(getattr(self, self.action))

    @property
    def total(self) -> int:
        """The number of arrivals, once a plan has resolved ``count``."""
        assert isinstance(self.count, int)
        return self.count

    @property
    def is_paced(self) -> bool:
        return bool(self.rate or self.arrivals)

    @property
    def is_closed_loop(self) -> bool:
        return bool(self.connections) and not self.is_paced

    @property
    def has_last_arrival(self) -> bool:
        given = self.arrivals
        return bool(self.duration or (given and (given.until or (given.burst and not given.every))))

    @property
    def scheduled_seconds(self) -> float:
        """How long regular arrivals take, with the interval after the last one. It is 0 for other arrivals."""
        given = self.arrivals
        if given and given.burst and given.every:
            return self.total / given.burst * given.every
        return self.total / (self.rate or inf)

    def find_impossible_fault(self, members: int) -> tuple[int, str] | None:
        """Returns its index and the reason, for a store with this number of members."""
        stopped: list[str] = []
        for index, fault in enumerate(self.faults):
            running = members - len(stopped)
            leaders = int(2 * running > members)
            if index and fault.at < self.faults[index - 1].at:
                return index, "list the faults in the order of their times"
            if fault.stop:
                if not (leaders if fault.stop == "leader" else running - leaders):
                    return index, f"there is no {fault.stop} while {running} of {members} members run"
                stopped.append(fault.stop)
            elif fault.start == "all" and stopped:
                stopped.clear()
            elif fault.start in stopped:
                stopped.remove(fault.start)
            else:
                return index, "no such member is stopped by then. Each step begins with all members running"
        return None

    def describe_load(self) -> str:
        given = self.arrivals
        if self.idle:
            pace = f"for {self.duration:g} s"
        elif self.restart:
            pace = "under a new process"
        elif self.rate:
            pace = f"at {self.rate:g}/s"
        elif given and given.poisson:
            pace = f"at random, {given.poisson:g}/s on average"
        elif given:
            pace = f"in bursts of {given.burst or 1}" + (f" every {given.every:g} s" if given.every else "")
        else:
            pace = f"with {self.connections} at a time" if self.connections else "at once"
        return f"{self.total:,} {pace}"

    def arrival_times(self, seed: int) -> Iterator[float]:
        """Yields seconds since the start of the step, without regard to ``count``."""
        end = self.duration or inf
        if self.arrivals:
            batches = generate_arrivals(self.arrivals, (), end, SeededRandom(seed))
            return (batch.at for batch in batches for _ in range(batch.count))
        times = (number / (self.rate or inf) for number in itertools.count())
        return itertools.takewhile(lambda at: at < end, times)


class Expectation(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    row: str
    step: str = ""
    max: str | int | float | None = None
    min: str | int | float | None = None
    """The row decides on the unit."""

    def __post_init__(self) -> None:
        if (self.max is None) == (self.min is None):
            raise ValueError("it needs either max, for a time or a cost, or min, for a rate")


class WorkloadFile(ClusterScript, frozen=True, kw_only=True, forbid_unknown_fields=True):
    description: str = ""
    seed: int = 1
    setup: Manifest | None = None
    workloads: Annotated[tuple[Workload, ...], Meta(min_length=1)]
    steps: tuple[Step, ...] = ()
    expect: tuple[Expectation, ...] = ()
    expect_broken_pods: bool = field(name="expectBrokenPods", default=False)
