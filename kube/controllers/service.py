"""Records an event that explains why a LoadBalancer Service gets no address.

This controller is not listed in ``initializers.py``. A cluster adds it only if load balancers are disabled.
"""

from collections.abc import Iterable, Sequence
from typing import Any, Final

from kube.api.helpers.services import NO_LOAD_BALANCER, lacks_load_balancer
from kube.api.types.core_v1 import Service
from kube.client.events import WARNING
from kube.controllers.framework.interface import Environment, Result, Watch, own_key

_MESSAGE: Final = (
    "This cluster does not assign addresses to load balancers: "
    "start it with kube up --load-balancers, or Cluster(load_balancers=True)"
)


class ServiceController:
    """Warns about LoadBalancer Services without an address. Work queue keys are ``namespace/name``."""

    name = "service"
    workers = 1

    def __init__(self, environment: Environment) -> None:
        self._recorder = environment.recorder
        self._services = environment.listers.lister(Service)

    def watches(self) -> Sequence[Watch[Any]]:
        return (Watch(Service, _queue_keys_for_service_change),)

    async def reconcile(self, key: str) -> Result:
        service = self._services.get_by_key(key)
        if service is not None and lacks_load_balancer(service):
            self._recorder.event(service, WARNING, NO_LOAD_BALANCER, _MESSAGE)
        return Result()


def _queue_keys_for_service_change(old: Service | None, new: Service | None) -> Iterable[str]:
    return own_key(old, new) if new is not None and lacks_load_balancer(new) else ()
