"""The synchronous client. Type checkers read ``blocking_client.pyi``, which is generated."""

import os
from collections.abc import Sequence
from contextlib import ExitStack
from typing import Self

from kube.client.kubeconfig.environment import CURRENT_POD
from kube.client.kubeconfig.kubeconfig import Kubeconfig, load
from kube.sdk.client import Client
from kube.testing.blocking import (
    BlockingProxy,
    LoopThread,
    blocking_context,
    blocking_method,
    blocking_stream,
)


class BlockingClient(BlockingProxy):
    """A synchronous version of ``Client``. Iterate over watches and followed logs with a plain ``for``."""

    _parts: ExitStack | None = None
    """What ``close`` releases, if the client has a thread of its own."""

    @classmethod
    def from_kubeconfig(
        cls, path: str | os.PathLike[str] | Kubeconfig | None = None, *, context: str | None = None
    ) -> Self:
        """Like ``Client.from_kubeconfig``. The client has a thread, so use it in a ``with`` block or call ``close``."""
        if path is None and CURRENT_POD.get() is not None:
            path = load()  # pod.client works only on the cluster's loop
        client = cls(Client.from_kubeconfig(path, context=context), LoopThread())
        client._parts = parts = ExitStack()
        parts.enter_context(client._thread.run_in_background())
        parts.callback(client._close, "aclose")
        parts.callback(client._thread.exit_open_contexts)
        return client

    def as_user(self, user: str, *, groups: Sequence[str] = ()) -> Self:
        """Returns a client that impersonates a user, as ``kubectl --as`` and ``--as-group`` do. It closes with this one."""
        return type(self)(self._thread.call(self._target.as_user, user, groups=groups), self._thread)

    def close(self) -> None:
        """Closes a client from ``from_kubeconfig``. Any other one closes with its owner."""
        if self._parts is not None:
            self._parts.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: object = None, error: object = None, trace: object = None) -> None:
        self.close()

    apply = blocking_method(Client.apply)
    bind = blocking_method(Client.bind)
    create = blocking_method(Client.create)
    create_from_manifest = blocking_method(Client.create_from_manifest)
    create_subresource = blocking_method(Client.create_subresource)
    delete = blocking_method(Client.delete)
    delete_collection = blocking_method(Client.delete_collection)
    discover = blocking_method(Client.discover)
    events = blocking_method(Client.events)
    evict = blocking_method(Client.evict)
    exec = blocking_method(Client.exec)
    follow_logs = blocking_stream(Client.follow_logs)
    get = blocking_method(Client.get)
    get_scale = blocking_method(Client.get_scale)
    get_subresource = blocking_method(Client.get_subresource)
    learn_custom_resources = blocking_method(Client.learn_custom_resources)
    list = blocking_method(Client.list)
    logs = blocking_method(Client.logs)
    patch = blocking_method(Client.patch)
    port_forward = blocking_context(Client.port_forward)
    record_event = blocking_method(Client.record_event)
    scale = blocking_method(Client.scale)
    set_condition = blocking_method(Client.set_condition)
    update = blocking_method(Client.update)
    update_scale = blocking_method(Client.update_scale)
    update_status = blocking_method(Client.update_status)
    update_subresource = blocking_method(Client.update_subresource)
    version = blocking_method(Client.version)
    wait_for = blocking_method(Client.wait_for)
    wait_for_deletion = blocking_method(Client.wait_for_deletion)
    watch = blocking_stream(Client.watch)
    why = blocking_method(Client.why)
