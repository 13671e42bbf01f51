"""Webhooks that the API server calls without a socket. Their configurations have ordinary URLs, in a domain that
no DNS server resolves.
"""

from collections.abc import Awaitable, Callable
from typing import Final

from kube.client.interface import Transport

DOMAIN: Final = ".in-process.invalid"

Handler = Callable[[str, bytes], Awaitable[tuple[int, bytes]]]
"""Takes the path and body of a request, and returns the status and body of the response."""
Handlers = dict[str, list[Handler]]
"""The replicas that serve each host name."""


class InProcessWebhooks:
    """Lets an ``Operator`` register its webhooks with an embedded cluster."""

    def __init__(
        self,
        handlers: Handlers,
        lasting_transport: Transport | None = None,
        *,
        control_plane: str = "",
        has_lasting_store: bool = False,
    ) -> None:
        """With ``lasting_transport``, webhooks use that transport, and stay when their operator stops."""
        self.handlers = handlers
        self.lasting_transport = lasting_transport
        self.control_plane = control_plane
        """The identity of this control plane, if others can share its store."""
        self.has_lasting_store = has_lasting_store
