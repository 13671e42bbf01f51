"""Asks servers outside about decisions, with the bodies of k8s.io/kube-scheduler/extender/v1.

Semantics: pkg/scheduler/extender.go, findNodesThatPassExtenders and prioritizeNodes in
pkg/scheduler/schedule_one.go.
"""

from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from typing import Any, Final

import msgspec
from msgspec import Struct, field

from kube.api.types.core_v1 import Container, Node, Pod
from kube.apimachinery.serializer import encode, prepared
from kube.apimachinery.time import Duration
from kube.base.logging import get_logger
from kube.scheduler.framework.failures import PluginError
from kube.scheduler.framework.status import MAX_NODE_SCORE, Status, unresolvable, unschedulable
from kube.scheduler.preemption.candidates import Candidate

NAME: Final = "Extender"
"""Stands for all extenders among the plugins that reject a pod. Every event may help such a pod."""
MAX_PRIORITY: Final = 10
"""The highest score that an extender gives."""

_LOG: Final = get_logger(__name__)


class ManagedResource(Struct, frozen=True, rename="camel"):
    name: str
    ignored_by_scheduler: bool = False


class TLSConfig(Struct, frozen=True, rename="camel"):
    """The data are PEM in base64, as in a kubeconfig."""

    insecure: bool = False
    server_name: str = ""
    cert_file: str = ""
    key_file: str = ""
    ca_file: str = ""
    cert_data: bytes = b""
    key_data: bytes = b""
    ca_data: bytes = b""


class Extender(Struct, frozen=True, rename="camel"):
    """A server that takes part in decisions. It is asked at ``urlPrefix/VERB`` for each verb that is given."""

    url_prefix: str
    filter_verb: str = ""
    preempt_verb: str = ""
    prioritize_verb: str = ""
    weight: int = 0
    bind_verb: str = ""
    enable_https: bool = field(default=False, name="enableHTTPS")
    tls_config: TLSConfig | None = None
    http_timeout: Duration = Duration("5s")
    node_cache_capable: bool = False
    managed_resources: tuple[ManagedResource, ...] = ()
    ignorable: bool = False


Send = Callable[[Extender, str, bytes], Awaitable[bytes]]
"""(extender, verb, body) -> the body of the answer. Raises ExtenderError."""


class ExtenderError(PluginError):
    """An extender can't be reached, or has answered with an error."""


class Filtered(Struct):
    """``names`` are the nodes that are left; ``rejected`` has reasons for some of the others."""

    names: list[str]
    rejected: dict[str, Status]


class Extenders:
    """Those whose errors can be ignored are asked last."""

    def __init__(self, configured: Sequence[Extender], send: Send) -> None:
        self._all = sorted(configured, key=lambda extender: extender.ignorable)
        self._send = send

    def interested_in(self, pod: Pod) -> list[Extender]:
        return [extender for extender in self._all if _manages(extender, pod)]

    async def filter(self, pod: Pod, nodes: Mapping[str, Node]) -> Filtered:
        """Raises ExtenderError."""
        found = Filtered(list(nodes), {})
        for extender in self.interested_in(pod):
            if not found.names or not extender.filter_verb:
                continue
            body = _candidates(extender, pod, (nodes[name] for name in found.names))
            answer = await self._ask(extender, extender.filter_verb, body)
            if answer is None:
                continue
            try:
                left = _left(extender, answer, found.names)
            except ExtenderError as error:
                _skip(extender, error)
                continue
            failed = _texts(answer, "failednodes")
            unresolved = _texts(answer, "failedandunresolvablenodes")
            found.rejected |= {name: unschedulable(text) for name, text in failed.items()}
            found.rejected |= {name: unresolvable(text) for name, text in unresolved.items()}
            found.names = left
        return found

    async def prioritize(self, pod: Pod, nodes: Mapping[str, Node]) -> dict[str, int]:
        """The weighted scores of the nodes, to be added to those of the plugins. Errors are ignored."""
        scores = dict.fromkeys(nodes, 0)
        for extender in self.interested_in(pod):
            if not extender.prioritize_verb:
                continue
            try:
                body = _candidates(extender, pod, nodes.values())
                for each in _decoded(
                    await self._send(extender, extender.prioritize_verb, body), list[dict[str, Any]]
                ):
                    entry = _lowered(each)
                    if entry.get("host") in scores:
                        score = int(entry.get("score", 0))
                        scores[entry["host"]] += score * extender.weight * (MAX_NODE_SCORE // MAX_PRIORITY)
            except (ExtenderError, TypeError, ValueError) as error:
                _LOG.warning("an extender gives no scores", extender=extender.url_prefix, error=str(error))
        return scores

    async def preempt(self, pod: Pod, candidates: Sequence[Candidate]) -> list[Candidate]:
        """The candidates that the extenders leave, maybe with other victims. Raises ExtenderError."""
        found = list(candidates)
        for extender in self.interested_in(pod):
            if not extender.preempt_verb or not found:
                continue
            answer = await self._ask(extender, extender.preempt_verb, _victims(extender, pod, found))
            if answer is not None:
                known = {candidate.node: candidate for candidate in candidates}
                chosen = answer.get("nodenametometavictims") or {}
                try:
                    found = [
                        candidate
                        for node, victims in chosen.items()
                        if (candidate := _chosen(extender, node, _lowered(victims), known)) is not None
                    ]
                except ExtenderError as error:
                    _skip(extender, error)
        return found

    async def bind(self, pod: Pod, node: str) -> bool:
        """Whether an extender has bound the pod. Raises ExtenderError."""
        metadata = pod.metadata
        for extender in self.interested_in(pod):
            if extender.bind_verb:
                request = {
                    "PodName": metadata.name,
                    "PodNamespace": metadata.namespace,
                    "PodUID": metadata.uid,
                    "Node": node,
                }
                if await self._ask(extender, extender.bind_verb, msgspec.json.encode(request)) is not None:
                    return True
        return False

    async def _ask(self, extender: Extender, verb: str, body: bytes) -> dict[str, Any] | None:
        """None if the extender fails and its errors are to be ignored. Raises ExtenderError."""
        try:
            answer = _lowered(_decoded(await self._send(extender, verb, body), dict))
            if answer.get("error"):
                raise ExtenderError(str(answer["error"]))
        except ExtenderError as error:
            _skip(extender, error)
            return None
        return answer


def _skip(extender: Extender, error: ExtenderError) -> None:
    """Raises the error unless the extender's errors are to be ignored."""
    if not extender.ignorable:
        raise error
    _LOG.warning("an extender is skipped", extender=extender.url_prefix, error=str(error))


def _manages(extender: Extender, pod: Pod) -> bool:
    """Whether the pod asks for a resource that the extender manages. Without such resources, it gets all pods."""
    managed = {resource.name for resource in extender.managed_resources}

    def asks(container: Container) -> bool:
        resources = container.resources
        return not managed.isdisjoint(resources.requests) or not managed.isdisjoint(resources.limits)

    return not managed or any(map(asks, (*pod.spec.containers, *pod.spec.init_containers)))


def _candidates(extender: Extender, pod: Pod, nodes: Iterable[Node]) -> bytes:
    """ExtenderArgs: an extender with a cache of its own gets only the names."""
    body: dict[str, Any] = {"Pod": pod, "Nodes": None, "NodeNames": None}
    if extender.node_cache_capable:
        body["NodeNames"] = [node.metadata.name for node in nodes]
    else:
        body["Nodes"] = {"metadata": {}, "items": list(nodes)}
    return encode(body)


def _victims(extender: Extender, pod: Pod, candidates: Iterable[Candidate]) -> bytes:
    """ExtenderPreemptionArgs, with the uids or with the whole pods."""
    only_uids = extender.node_cache_capable
    chosen = {
        candidate.node: {
            "Pods": [{"UID": pod.metadata.uid} if only_uids else pod for pod in candidate.victims],
            "NumPDBViolations": candidate.violations,
        }
        for candidate in candidates
    }
    body: dict[str, Any] = {"Pod": pod, "NodeNameToVictims": None, "NodeNameToMetaVictims": None}
    body["NodeNameToMetaVictims" if only_uids else "NodeNameToVictims"] = chosen
    return encode(body)


def _chosen(
    extender: Extender, node: str, victims: dict[str, Any], known: Mapping[str, Candidate]
) -> Candidate | None:
    """None for an answer without victims that may be ignored. Raises ExtenderError."""
    before = known.get(node)
    pods = {pod.metadata.uid: pod for pod in before.victims} if before is not None else {}
    uids = [_lowered(each).get("uid", "") for each in victims.get("pods") or ()]
    if not uids:
        if extender.ignorable:
            return None
        raise ExtenderError(f'expected at least one victim pod on node "{node}"')
    for uid in uids:
        if uid not in pods:
            raise ExtenderError(
                f"extender: {extender.url_prefix} claims to preempt pod (UID: {uid}) on node: {node}, "
                "but the pod is not found on that node"
            )
    return Candidate(node, tuple(pods[uid] for uid in uids), int(victims.get("numpdbviolations") or 0))


def _left(extender: Extender, answer: Mapping[str, Any], names: Sequence[str]) -> list[str]:
    if extender.node_cache_capable and answer.get("nodenames") is not None:
        left = [str(name) for name in answer["nodenames"]]
    else:
        nodes = _lowered(answer.get("nodes") or {})
        left = [str(node["metadata"]["name"]) for node in nodes.get("items") or ()]
    for name in left:
        if name not in names:
            raise ExtenderError(
                f'extender "{extender.url_prefix}" claims a filtered node "{name}" which is not found in the input '
                "node list"
            )
    return left


def _texts(answer: Mapping[str, Any], key: str) -> dict[str, str]:
    return {str(name): str(text) for name, text in (answer.get(key) or {}).items()}


def _decoded(body: bytes, kind: type[Any]) -> Any:
    try:
        return msgspec.json.decode(body, type=prepared(kind))
    except msgspec.MsgspecError as error:
        raise ExtenderError(f"the answer cannot be read: {error}") from None


def _lowered(answer: Mapping[str, Any]) -> dict[str, Any]:
    """Go ignores the case of the names in an answer."""
    return {key.lower(): value for key, value in answer.items()}
