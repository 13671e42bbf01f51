"""The API server as an actor. The actor owns one server instance, and fails if a background task of that
instance fails.

Requests bypass the actor's mailbox: each runs in the task of its HTTP connection or of its caller.
"""

from typing import ClassVar

from msgspec.structs import replace

from kube.actors.runtime.actor import Actor
from kube.apiserver.coordination.session import KeepAliveLeaseSession
from kube.apiserver.endpoints.pods.kubelets import FindKubelet, null_kubelet_finder
from kube.apiserver.instance import ApiServerInstance
from kube.apiserver.interception import Routes
from kube.apiserver.loopback import LoopbackBackend
from kube.apiserver.options import ServerOptions
from kube.apiserver.pki import CertificateAuthority
from kube.store.kv import Store


class ApiServer(Actor[None]):
    """Runs an API server instance and connects the in-process `loopback` to it. After a restart, the server
    listens on the same port.
    """

    stop_timeout: ClassVar[float] = 2.0

    def __init__(
        self,
        store: Store,
        options: ServerOptions,
        ca: CertificateAuthority,
        loopback: LoopbackBackend,
        *,
        front_proxy: CertificateAuthority | None = None,
        service_account_key: bytes = b"",
        session: KeepAliveLeaseSession | None = None,
        find_kubelet: FindKubelet = null_kubelet_finder,
        routes: Routes | None = None,
    ) -> None:
        self._store = store
        self._options = options
        self._ca = ca
        self._loopback = loopback
        self._front_proxy = front_proxy
        self._service_account_key = service_account_key
        self._session = session
        self._find_kubelet = find_kubelet
        self._routes = routes
        self._instance: ApiServerInstance | None = None

    async def on_start(self) -> None:
        """Raises ListenError."""
        context = self.context
        options = replace(self._options, entrance=self._loopback.entrance)
        if options.listen and not options.port and self._loopback.port:
            options = replace(options, port=self._loopback.port)
        self._instance = instance = ApiServerInstance(
            self._store,
            options,
            self._ca,
            clock=context.clock,
            chance=context.rng,
            causes=context.system.causes,
            metrics=context.metrics,
            tasks=context.tasks,
            front_proxy=self._front_proxy,
            service_account_key=self._service_account_key,
            session=self._session,
            find_kubelet=self._find_kubelet,
            interceptor=self._loopback.interceptor if self._loopback.intercepts_http else None,
            routes=self._routes,
        )
        await instance.start()
        context.track_requests(lambda: instance.backend.requests)
        self._loopback.attach_instance(instance)

    @property
    def startup_error(self) -> str:
        """The last error that delayed startup, or an empty string."""
        return "" if self._instance is None else self._instance.hooks.obstacle

    async def on_stop(self) -> None:
        if self._instance is not None:
            self._loopback.detach_instance(self._instance)
            if self._options.renewals is not None:
                self._options.renewals.end_pauses()
            await self._instance.stop()
