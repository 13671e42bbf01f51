"""A client whose ``apply`` takes what ``kubectl apply`` takes."""

from typing import Any, Final

from kube.apimachinery.errors import ApiError, get_error_source
from kube.sdk.client import Client

_FALLBACK_MANAGER: Final = "kube-up"


class LenientApplyClient(Client):
    """Server-side apply rejects a list that repeats a key, such as the name of an environment variable. Such an
    object is created or replaced instead, and so are its later versions: an apply would not remove its old fields.
    """

    def __init__(self, client: Client, *, is_first_apply: bool = False) -> None:
        """With ``is_first_apply``, no object was replaced earlier, which saves a request for each."""
        super().__init__(client.transport, resources=lambda: client.resources, clock=client.clock)
        # The given client must wait for the CRDs that this one writes.
        self._kinds = client._kinds  # noqa: SLF001  # the base class
        self._client = client
        self._is_first_apply = is_first_apply

    def _get_pod_streams(self) -> Any:
        """The report of a failed hook reads its log."""
        return self._client._get_pod_streams()  # noqa: SLF001  # the base class

    async def _patch_target(self, kind: Any, patch: Any, **options: Any) -> Any:
        where = {"namespace": options["namespace"]}
        live: Any = None if self._is_first_apply else await self.get(patch, missing_ok=True, **where)
        if live is None or all(each.manager != _FALLBACK_MANAGER for each in live.metadata.managed_fields):
            try:
                return await super()._patch_target(kind, patch, **options)
            except ApiError as error:
                # A patch that can't be merged has neither a reason nor a source.
                if error.code != 500 or error.reason or get_error_source(error):
                    raise
        write = self.update if await self.get(patch, missing_ok=True, **where) else self.create
        return await write(patch, dry_run=options["dry_run"], field_manager=_FALLBACK_MANAGER, **where)
