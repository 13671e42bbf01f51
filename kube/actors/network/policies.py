"""Watches NetworkPolicies, pods and namespaces, and enforces the policies with nftables rules on a node.

Changes that arrive while rules are being loaded are batched. Pods and namespaces are only watched once a
policy exists.

If the rules can't be loaded, the error is logged and recorded as an Event on each policy, and pods selected
by a policy don't start.
"""

from collections.abc import Awaitable, Callable, Iterable
from typing import Any, Final

import msgspec

from kube.actors.object_changes import ObjectChanged, start_informer_for_actor
from kube.actors.runtime.actor import Actor
from kube.actors.runtime.ask import Reply, Request
from kube.actors.runtime.mailbox import MailboxSpec
from kube.api.types.core_v1 import Namespace, ObjectReference, Pod
from kube.api.types.networking_v1 import NetworkPolicy
from kube.base.backoff import Backoff, BackoffState
from kube.client.events import WARNING, EventRecorder, build_object_reference
from kube.client.interface import Transport
from kube.client.typed import TypedClient
from kube.cri.interface import RuntimeServiceError
from kube.cri.network.nftables import Table, build_table_update_script, replace_table_script
from kube.cri.network.policy import NetworkPolicyTableBuilder
from kube.cri.network.policy_rules import Family

NAME: Final = "inet kube-network-policies"
NOT_ENFORCED: Final = "NetworkPolicyNotEnforced"
RETRY: Final = Backoff(1.0, 30.0)


class ApplyPodPolicyRequest(Request[None]):
    """A request that is answered once the rules for a pod's new sandbox are in effect, so that its containers
    can start. Fails with RuntimeServiceError if the rules can't be loaded.
    """

    def __init__(self, pod: Pod, ips: tuple[str, ...]) -> None:
        self.pod = pod
        self.ips = ips


class _RetryLoadRules(msgspec.Struct, frozen=True):
    """A timer message to retry loading the rules after a failure."""


class NetworkPolicyEnforcer(Actor[Any]):
    """Enforces NetworkPolicies on one node.

    The ``load`` callback runs ``nft`` commands in the node's network, and raises RuntimeServiceError if they
    fail. ``families`` are the IP families of the cluster's pods.
    """

    mailbox = MailboxSpec(capacity=8192)

    def __init__(
        self,
        transport: Transport,
        node_name: str,
        load: Callable[[str], Awaitable[object]],
        families: tuple[Family, ...] = ("ip",),
        recorder: EventRecorder | None = None,
    ) -> None:
        self._node_name = node_name
        self._recorder = recorder
        self._client = TypedClient(transport)
        self._load = load
        self._rules = NetworkPolicyTableBuilder(node_name, families)
        self._loaded: Table | None = None
        """The nftables table that is currently loaded in the kernel, or None if it is unknown."""
        self._watched_kinds: set[type[Any]] = set()
        self._unsynced_kinds: set[type[Any]] = set()
        """The kinds whose initial list has not arrived yet."""
        self._has_changes = True
        self._is_loading = False
        self._waiting: list[tuple[ApplyPodPolicyRequest, Reply[None]]] = []
        self._backoff = BackoffState(RETRY)
        self._has_loaded = False
        self._will_retry = False
        self._last_error = ""
        """The error of the last attempt to load the rules, or ""."""
        self._policies: dict[str, ObjectReference] = {}
        """References to all NetworkPolicies, by UID."""
        self._warned: set[str] = set()
        """The UIDs of the NetworkPolicies that already have a "not enforced" warning Event. Cleared on each
        retry of loading the rules.
        """

    def on_start(self) -> None:
        self._ensure_watch(NetworkPolicy)

    def _ensure_watch(self, kind: type[Any]) -> None:
        if kind not in self._watched_kinds:
            self._watched_kinds.add(kind)
            self._unsynced_kinds.add(kind)
            start_informer_for_actor(self, self._client, kind)

    def receive(self, message: Any) -> Reply[None] | None:
        if isinstance(message, ApplyPodPolicyRequest):
            reply = self.context.defer()
            self._waiting.append((message, reply))
            self._schedule_rule_load()
            return reply
        self.receive_batch([message])
        return None

    def receive_batch(self, messages: list[Any]) -> None:
        for message in messages:
            match message:
                case ObjectChanged(to, kind, old, new) if to is self:
                    self._apply_change(kind, old, new)
                case _RetryLoadRules():
                    self._has_changes, self._will_retry = True, False
                    self._warned.clear()
        self._schedule_rule_load()

    def _apply_change(self, kind: type[Any], old: Any, new: Any) -> None:
        self._has_changes = True
        rules = self._rules
        if old is new is None:
            self._unsynced_kinds.discard(kind)
        elif kind is NetworkPolicy:
            if old is not None:
                self._policies.pop(old.metadata.uid, None)
            if new is None:
                rules.remove_policy(old.metadata.namespace, old.metadata.name)
            else:
                self._policies[new.metadata.uid] = build_object_reference(new)
                rules.set_policy(new)
                self._ensure_watch(Namespace)
                self._ensure_watch(Pod)
        elif kind is Pod:
            if new is None:
                rules.remove_pod(old)
            else:
                rules.set_pod(new)
        elif new is None:
            rules.remove_namespace(old.metadata.name)
        else:
            rules.set_namespace(new)

    def _schedule_rule_load(self) -> None:
        if self._unsynced_kinds:
            return
        if not self._rules.has_policies:
            # Without policies, don't make pods wait for rules, so that they can start even on a kernel
            # without nftables.
            for _, reply in self._waiting:
                reply.answer(None)
            self._waiting.clear()
        if not self._is_loading and (self._has_changes or self._waiting):
            self._is_loading = True
            self.context.tasks.start(self._load_pending_rule_changes(), name="load rules")

    async def _load_pending_rule_changes(self) -> None:
        try:
            while (self._has_changes or self._waiting) and not self._unsynced_kinds:
                self._has_changes = False
                waiting, self._waiting = self._waiting, []
                try:
                    await self._apply_nftables_changes([message for message, _ in waiting])
                except RuntimeServiceError as error:
                    self._on_rule_load_failed(str(error))
                    for message, reply in waiting:
                        if self._rules.is_pod_selected(message.pod):
                            reply.fail(RuntimeServiceError(str(error)))
                else:
                    self._last_error = ""
                    self._backoff.reset()
                for _, reply in waiting:
                    reply.answer(None)  # does nothing if ``reply.fail`` was called above
        finally:
            self._is_loading = False

    def _on_rule_load_failed(self, why: str) -> None:
        """Reports that the nftables rules could not be loaded, and schedules a retry. There is no retry if no
        NetworkPolicy exists and no rules were ever loaded.
        """
        if why != self._last_error:
            self._last_error = why
            self.context.log.warning("NetworkPolicies are not enforced", node=self._node_name, error=why)
        for uid, policy in self._policies.items():
            if self._recorder is not None and uid not in self._warned:
                self._warned.add(uid)
                text = f"The node {self._node_name} can't enforce network policies: {why}"
                self._recorder.event(policy, WARNING, NOT_ENFORCED, text)
        if not self._will_retry and (self._policies or self._has_loaded):
            self._will_retry = True
            self.context.after(self._backoff.next(), _RetryLoadRules())

    async def _apply_nftables_changes(self, isolated: Iterable[ApplyPodPolicyRequest]) -> None:
        for each in isolated:
            self._rules.set_sandbox_ips(each.pod, each.ips)
        old, new = self._loaded, self._rules.build_table()
        commands = (
            replace_table_script(NAME, new) if old is None else build_table_update_script(NAME, old, new)
        )
        if commands:
            self._loaded = None
            await self._load(commands)
        self._loaded, self._has_loaded = new, True
