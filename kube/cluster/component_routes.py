"""The test bench's routes that stop and start the scheduler, the controller manager and the kubelets."""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final, Literal, Protocol

from kube.actors.runtime.errors import NameTakenError
from kube.apimachinery import errors
from kube.apimachinery.errors import ApiError
from kube.apiserver.interception import Routes
from kube.apiserver.testbench.routes import parse_parameters
from kube.cluster.components import CONTROLLER_MANAGER_NAME, SCHEDULER_NAME

_COMPONENTS: Final = frozendict(
    {
        SCHEDULER_NAME: SCHEDULER_NAME,
        "kube-scheduler": SCHEDULER_NAME,
        CONTROLLER_MANAGER_NAME: CONTROLLER_MANAGER_NAME,
        "kube-controller-manager": CONTROLLER_MANAGER_NAME,
        "controllers": CONTROLLER_MANAGER_NAME,
    }
)


class _Cluster(Protocol):
    @property
    def nodes(self) -> Mapping[str, Any]: ...

    async def start_component(self, name: str) -> None: ...

    async def stop_component(self, name: str) -> None: ...

    async def fail_node(self, name: str, kind: Literal["partition"]) -> None: ...

    async def repair_node(self, name: str, kind: Literal["partition"]) -> None: ...


def build_component_routes(cluster: _Cluster) -> Routes:
    """A stopped kubelet leaves its containers running, so a partition stands in for it."""
    stopped: list[str] = []

    def resolve(name: str) -> str:
        """Also accepts the user names that the request log shows."""
        node = name.removeprefix("system:node:")
        if found := _COMPONENTS.get(name.removeprefix("system:"), node if node in cluster.nodes else ""):
            return found
        raise ValueError(
            f"there is no component {name!r}: name {SCHEDULER_NAME}, {CONTROLLER_MANAGER_NAME} for all "
            "controllers, a node of this process for its kubelet, or a member of the store as leader, follower or a number"
        )

    async def stop_component(query: dict[str, str], _: bytes) -> object:
        name = resolve(*parse_parameters(query, name=""))
        if name in stopped:
            raise ApiError(409, errors.CONFLICT, f"{name} is stopped already")
        try:
            await (
                cluster.stop_component(name) if name in _COMPONENTS else cluster.fail_node(name, "partition")
            )
        except (KeyError, TypeError) as error:  # it is not running, or it is a node with real containers
            raise ApiError(409, errors.CONFLICT, error.args[0]) from None
        stopped.append(name)
        return {"components": [name]}

    async def start_component(query: dict[str, str], _: bytes) -> object:
        (wanted,) = parse_parameters(query, name="all")
        names = list(stopped) if wanted == "all" else [resolve(wanted)]
        for name in names:
            if name not in stopped:
                raise ApiError(409, errors.CONFLICT, f"{name} has not been stopped")
            with suppress(NameTakenError, KeyError):  # the host program has started or removed it meanwhile
                await (
                    cluster.start_component(name)
                    if name in _COMPONENTS
                    else cluster.repair_node(name, "partition")
                )
            stopped[:] = [each for each in stopped if each != name]
        return {"components": names}

    return {("POST", "stop-component"): stop_component, ("POST", "start-component"): start_component}
