"""Calls scheduler extenders over HTTP, using the message types of k8s.io/kube-scheduler/extender/v1.

Semantics: pkg/scheduler/extender.go, findNodesThatPassExtenders and prioritizeNodes in
pkg/scheduler/schedule_one.go.
"""

from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from typing import Any, Final

import msgspec
from msgspec import Struct, field

from kube.api.types.core_v1 import Container, Node, Pod
from kube.apimachinery.serializer import encode, ensure_decoder
from kube.apimachinery.time import Duration
from kube.base.logging import get_logger
from kube.scheduler.framework.failures import PluginError
from kube.scheduler.framework.status import MAX_NODE_SCORE, Status, unresolvable, unschedulable
from kube.scheduler.preemption.candidates import PreemptionCandidate

NAME: Final = "Extender"
"""The plugin name to record when an extender rejects a pod. Any cluster event may requeue a pod that an
extender rejected.
"""
MAX_PRIORITY: Final = 10
"""The highest score that an extender gives."""

_LOG: Final = get_logger(__name__)


class ManagedResource(Struct, frozen=True, rename="camel"):
    name: str
    ignored_by_scheduler: bool = False


class TLSConfig(Struct, frozen=True, rename="camel"):
    """An extender's TLS settings. The data fields are base64-encoded PEM, as in a kubeconfig."""

    insecure: bool = False
    server_name: str = ""
    cert_file: str = ""
    key_file: str = ""
    ca_file: str = ""
    cert_data: bytes = b""
    key_data: bytes = b""
    ca_data: bytes = b""


class Extender(Struct, frozen=True, rename="camel"):
    """The configuration of one extender, which is called at ``urlPrefix/VERB`` for each verb that is set."""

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
"""Sends (extender, verb, body) and returns the response body. Raises ExtenderError."""


class ExtenderError(PluginError):
    """An extender is unreachable or responded with an error."""


class ExtenderFilterResult(Struct):
    """The result of extender filtering. ``names`` are the remaining nodes, and ``rejected`` has the reasons
    given for rejected nodes.
    """

    names: list[str]
    rejected: dict[str, Status]


class SchedulerExtenderClients:
    """Calls the configured extenders in order, with ignorable extenders last."""

    def __init__(self, configured: Sequence[Extender], send: Send) -> None:
        self._all = sorted(configured, key=lambda extender: extender.ignorable)
        self._send = send

    def extenders_for_pod(self, pod: Pod) -> list[Extender]:
        return [extender for extender in self._all if _is_extender_interested_in_pod(extender, pod)]

    async def filter(self, pod: Pod, nodes: Mapping[str, Node]) -> ExtenderFilterResult:
        """Filters the nodes through each interested extender. Raises ExtenderError."""
        found = ExtenderFilterResult(list(nodes), {})
        for extender in self.extenders_for_pod(pod):
            if not found.names or not extender.filter_verb:
                continue
            body = _encode_extender_args(extender, pod, (nodes[name] for name in found.names))
            answer = await self._call_extender(extender, extender.filter_verb, body)
            if answer is None:
                continue
            try:
                left = _parse_filtered_nodes(extender, answer, found.names)
            except ExtenderError as error:
                _raise_unless_ignorable(extender, error)
                continue
            failed = _get_string_map(answer, "failednodes")
            unresolved = _get_string_map(answer, "failedandunresolvablenodes")
            found.rejected |= {name: unschedulable(text) for name, text in failed.items()}
            found.rejected |= {name: unresolvable(text) for name, text in unresolved.items()}
            found.names = left
        return found

    async def prioritize(self, pod: Pod, nodes: Mapping[str, Node]) -> dict[str, int]:
        """The weighted scores of the nodes, to be added to those of the plugins. Errors are ignored."""
        scores = dict.fromkeys(nodes, 0)
        for extender in self.extenders_for_pod(pod):
            if not extender.prioritize_verb:
                continue
            try:
                body = _encode_extender_args(extender, pod, nodes.values())
                for each in _decode_response(
                    await self._send(extender, extender.prioritize_verb, body), list[dict[str, Any]]
                ):
                    entry = _lowercase_keys(each)
                    if entry.get("host") in scores:
                        score = int(entry.get("score", 0))
                        scores[entry["host"]] += score * extender.weight * (MAX_NODE_SCORE // MAX_PRIORITY)
            except (ExtenderError, TypeError, ValueError) as error:
                _LOG.warning(
                    "failed to get scores from an extender", extender=extender.url_prefix, error=str(error)
                )
        return scores

    async def filter_preemption_candidates(
        self, pod: Pod, candidates: Sequence[PreemptionCandidate]
    ) -> list[PreemptionCandidate]:
        """Returns the preemption candidates that the extenders accept, possibly with different victims.
        Raises ExtenderError.
        """
        found = list(candidates)
        for extender in self.extenders_for_pod(pod):
            if not extender.preempt_verb or not found:
                continue
            answer = await self._call_extender(
                extender, extender.preempt_verb, _encode_preemption_args(extender, pod, found)
            )
            if answer is not None:
                known = {candidate.node: candidate for candidate in candidates}
                chosen = answer.get("nodenametometavictims") or {}
                try:
                    found = [
                        candidate
                        for node, victims in chosen.items()
                        if (candidate := _parse_candidate(extender, node, _lowercase_keys(victims), known))
                        is not None
                    ]
                except ExtenderError as error:
                    _raise_unless_ignorable(extender, error)
        return found

    async def bind(self, pod: Pod, node: str) -> bool:
        """Binds the pod through an extender, and returns whether any extender did so. Raises ExtenderError."""
        metadata = pod.metadata
        for extender in self.extenders_for_pod(pod):
            if extender.bind_verb:
                request = {
                    "PodName": metadata.name,
                    "PodNamespace": metadata.namespace,
                    "PodUID": metadata.uid,
                    "Node": node,
                }
                if (
                    await self._call_extender(extender, extender.bind_verb, msgspec.json.encode(request))
                    is not None
                ):
                    return True
        return False

    async def _call_extender(self, extender: Extender, verb: str, body: bytes) -> dict[str, Any] | None:
        """Calls an extender and returns its response, or None if an ignorable extender fails. Raises ExtenderError."""
        try:
            answer = _lowercase_keys(_decode_response(await self._send(extender, verb, body), dict))
            if answer.get("error"):
                raise ExtenderError(str(answer["error"]))
        except ExtenderError as error:
            _raise_unless_ignorable(extender, error)
            return None
        return answer


def _raise_unless_ignorable(extender: Extender, error: ExtenderError) -> None:
    """Raises the error unless the extender's errors are to be ignored."""
    if not extender.ignorable:
        raise error
    _LOG.warning("skipping an ignorable extender that failed", extender=extender.url_prefix, error=str(error))


def _is_extender_interested_in_pod(extender: Extender, pod: Pod) -> bool:
    """Returns whether the pod requests a resource that the extender manages. An extender without managed
    resources gets all pods.
    """
    managed = {resource.name for resource in extender.managed_resources}

    def uses_managed_resource(container: Container) -> bool:
        resources = container.resources
        return not managed.isdisjoint(resources.requests) or not managed.isdisjoint(resources.limits)

    return not managed or any(map(uses_managed_resource, (*pod.spec.containers, *pod.spec.init_containers)))


def _encode_extender_args(extender: Extender, pod: Pod, nodes: Iterable[Node]) -> bytes:
    """Encodes ExtenderArgs. A nodeCacheCapable extender gets only the node names."""
    body: dict[str, Any] = {"Pod": pod, "Nodes": None, "NodeNames": None}
    if extender.node_cache_capable:
        body["NodeNames"] = [node.metadata.name for node in nodes]
    else:
        body["Nodes"] = {"metadata": {}, "items": list(nodes)}
    return encode(body)


def _encode_preemption_args(extender: Extender, pod: Pod, candidates: Iterable[PreemptionCandidate]) -> bytes:
    """Encodes ExtenderPreemptionArgs, with either pod UIDs or whole pods."""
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


def _parse_candidate(
    extender: Extender, node: str, victims: dict[str, Any], known: Mapping[str, PreemptionCandidate]
) -> PreemptionCandidate | None:
    """Builds a preemption candidate from the victim pods that an extender chose on a node. Returns None if
    there are no victims and the extender is configured as ignorable. Raises ExtenderError.
    """
    before = known.get(node)
    pods = {pod.metadata.uid: pod for pod in before.victims} if before is not None else {}
    uids = [_lowercase_keys(each).get("uid", "") for each in victims.get("pods") or ()]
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
    return PreemptionCandidate(
        node, tuple(pods[uid] for uid in uids), int(victims.get("numpdbviolations") or 0)
    )


def _parse_filtered_nodes(extender: Extender, answer: Mapping[str, Any], names: Sequence[str]) -> list[str]:
    if extender.node_cache_capable and answer.get("nodenames") is not None:
        left = [str(name) for name in answer["nodenames"]]
    else:
        nodes = _lowercase_keys(answer.get("nodes") or {})
        left = [str(node["metadata"]["name"]) for node in nodes.get("items") or ()]
    for name in left:
        if name not in names:
            raise ExtenderError(
                f'extender "{extender.url_prefix}" claims a filtered node "{name}" which is not found in the input '
                "node list"
            )
    return left


def _get_string_map(answer: Mapping[str, Any], key: str) -> dict[str, str]:
    return {str(name): str(text) for name, text in (answer.get(key) or {}).items()}


def _decode_response(body: bytes, kind: type[Any]) -> Any:
    try:
        return msgspec.json.decode(body, type=ensure_decoder(kind))
    except msgspec.MsgspecError as error:
        raise ExtenderError(f"cannot decode the response: {error}") from None


def _lowercase_keys(answer: Mapping[str, Any]) -> dict[str, Any]:
    """Lowercases the keys of a response, because Go matches JSON field names case-insensitively."""
    return {key.lower(): value for key, value in answer.items()}
