"""The latest requests of outside clients, and the permissions that they needed. No bodies are kept."""

from collections import deque
from collections.abc import Iterator, Sequence
from typing import Any, Final, overload

from msgspec import Struct, to_builtins

from kube.api.types.rbac_v1 import PolicyRule

LIMIT: Final = 10_000
WRITES: Final = ("create", "update", "patch", "delete", "deletecollection")
IN_PROCESS: Final = "cluster.client"
"""The agent of the requests of ``Cluster.client``."""
_SEVERAL: Final = ""
_STREAMS: Final = ("pods/exec", "pods/attach", "pods/portforward")
"""A WebSocket begins with GET and SPDY with POST, and clients fall back from one to the other. Since Kubernetes 1.35, a
WebSocket needs both verbs.
"""


class LoggedRequest(Struct, frozen=True, kw_only=True, gc=False, rename="camel"):
    """One request. ``agent`` is the program in its User-Agent, and ``resource`` includes the subresource, as in
    ``pods/status``. ``status`` is 0 if the client got no answer.
    """

    user: str
    agent: str
    verb: str
    group: str
    resource: str
    namespace: str
    name: str
    status: int
    changed: bool = False
    """Whether the request has changed what is stored."""
    resource_version: str = ""
    """That of the object in the answer."""

    @property
    def is_write(self) -> bool:
        """Reviews and token requests use the verb create, but only ask something."""
        asks = self.group in ("authentication.k8s.io", "authorization.k8s.io")
        return self.verb in WRITES and not asks and self.resource != "serviceaccounts/token"

    @property
    def action(self) -> str:
        """As in ``update deployments default/web``."""
        return f"{self.verb} {self.resource} {'/'.join(filter(None, (self.namespace, self.name)))}".rstrip()

    def __repr__(self) -> str:
        return f"<{self.user} ({self.agent}): {self.action}: {self.status}{', changed' * self.changed}>"


class RequestLog:
    """The last 10,000 requests, in the order of their answers. Other threads may read it."""

    def __init__(self) -> None:
        self.dropped = 0
        """The number of older requests that are no longer here."""
        self._requests: deque[LoggedRequest] = deque(maxlen=LIMIT)
        self._needs: dict[tuple[str, str, str, str, str], str] = {}
        """By user, agent, group, resource and verb: the only namespace in which that was used, or _SEVERAL."""
        self._rules: dict[tuple[str, str, str, PolicyRule], None] = {}
        """User, agent, namespace and rule of the permissions that don't follow from a verb and a resource."""

    def __iter__(self) -> Iterator[LoggedRequest]:
        return iter(tuple(self._requests))

    def __len__(self) -> int:
        return len(self._requests)

    @overload
    def __getitem__(self, index: int) -> LoggedRequest: ...

    @overload
    def __getitem__(self, index: slice) -> list[LoggedRequest]: ...

    def __getitem__(self, index: int | slice) -> LoggedRequest | list[LoggedRequest]:
        return list(self)[index] if isinstance(index, slice) else self._requests[index]

    def __repr__(self) -> str:
        return "\n".join(map(repr, self)) or "<no requests>"

    def add(self, request: LoggedRequest) -> None:
        """Record a request, and the RBAC permissions that it needs."""
        self.dropped += len(self._requests) == LIMIT
        self._requests.append(request)
        self._need(request, request.verb)
        if request.status == 201 and request.verb != "create":  # an apply has created the object
            self._need(request, "create")
        elif request.verb == "watch":  # clients list first if the server has no streaming lists
            self._need(request, "list")
        elif request.resource in _STREAMS:
            self._need(request, "get")
            self._need(request, "create")

    def add_rule(self, user: str, agent: str, namespace: str, rule: PolicyRule) -> None:
        """Include the rule in ``role``. An empty namespace stands for the ClusterRole."""
        if len(self._rules) < LIMIT:
            self._rules[user, agent, namespace, rule] = None

    def _need(self, request: LoggedRequest, verb: str) -> None:
        key = (request.user, request.agent, request.group, request.resource, verb)
        known = self._needs.get(key)
        if known is None and len(self._needs) < LIMIT:
            self._needs[key] = request.namespace
        elif known and known != request.namespace:
            self._needs[key] = _SEVERAL

    def clear(self) -> None:
        """Forget all requests so far, also for ``role``."""
        self._requests.clear()
        self._needs.clear()
        self._rules.clear()
        self.dropped = 0

    def select(self, *, user: str = "", agent: str = "") -> list[LoggedRequest]:
        """The requests of this user and agent. An empty argument selects all."""
        return [each for each in self if user in ("", each.user) and agent in ("", each.agent)]

    def writes(self, *, user: str = "", agent: str = "") -> list[LoggedRequest]:
        """The same for writes, including those that failed or changed nothing."""
        return [each for each in self.select(user=user, agent=agent) if each.is_write]

    def role(self, name: str = "operator", *, user: str = "", agent: str = "") -> str:
        """The smallest roles that allow the requests of this user and agent, as YAML: a Role for what was used in only one
        namespace, and a ClusterRole for the rest. Dropped requests count too.

        The requests of ``Cluster.client`` count only if no others are selected. Raises ValueError if there are none.
        """
        from kube.apimachinery.yaml import writer  # noqa: PLC0415  # PyYAML takes 20 ms to import

        known, rules = self._needs.copy(), tuple(self._rules)
        if LIMIT in (len(known), len(rules)):
            raise ValueError("there were too many different users and resources: clear the requests earlier")
        clients = {key[:2] for key in (*known, *rules)}
        chosen = {each for each in clients if user in ("", each[0]) and agent in ("", each[1])}
        if not chosen:
            names = ", ".join(sorted(f"{each[0]} ({each[1]})" for each in clients)) or "none"
            raise ValueError(f"there is no request to make a role from; the users and agents so far: {names}")
        chosen = {each for each in chosen if each[1] != IN_PROCESS} or chosen
        places: dict[tuple[str, ...], str] = {}
        for key, space in known.items():
            if key[:2] in chosen:
                places[key[2:]] = space if places.get(key[2:], space) == space else _SEVERAL
        others = dict.fromkeys(key[2:] for key in rules if key[:2] in chosen)
        return "---\n".join(
            writer.write(
                _role(
                    name,
                    space,
                    sorted(key for key in places if places[key] == space),
                    [rule for where, rule in others if where == space],
                )
            )
            for space in sorted({*places.values(), *(where for where, _ in others)})
        )


def _role(
    name: str, namespace: str, permissions: Sequence[tuple[str, ...]], others: Sequence[PolicyRule]
) -> dict[str, Any]:
    """Resources of one group that need the same verbs share a rule."""
    verbs: dict[tuple[str, str], tuple[str, ...]] = {}
    for group, resource, verb in permissions:
        verbs[group, resource] = (*verbs.get((group, resource), ()), verb)
    rules: dict[tuple[str, tuple[str, ...]], list[str]] = {}
    for (group, resource), used in verbs.items():
        rules.setdefault((group, used), []).append(resource)
    return {
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "Role" if namespace else "ClusterRole",
        "metadata": {"name": name, "namespace": namespace} if namespace else {"name": name},
        "rules": [
            {"apiGroups": [group], "resources": resources, "verbs": list(used)}
            for (group, used), resources in rules.items()
        ]
        + to_builtins([*others]),
    }
