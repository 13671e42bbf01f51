"""Mistakes in the arguments of a cluster and of its methods."""

import pytest

from kube import Cluster


@pytest.mark.asyncio
async def test_a_method_names_the_mistake() -> None:
    async with Cluster(nodes=0, controllers=(), scheduler=False) as cluster:
        for call, error, message in (
            (cluster.add_node(3), TypeError, "Cluster.add_node: config: pass KubeletConfig or str, not int"),
            (cluster.kill_node(0), TypeError, "name: pass str, not int"),
            (cluster.kill_node("node0"), KeyError, "no node 'node0' is running"),
            (cluster.repair_node("node0"), KeyError, "no node 'node0' is running"),
            (cluster.fail_node("node0", "crash"), ValueError, "one of power, partition, .*, not 'crash'"),
            (cluster.start_component("kubelet"), KeyError, "a component is scheduler or controller-manager"),
            (cluster.stop_component("scheduler"), KeyError, "not among the running components: none"),
        ):
            with pytest.raises(error, match=message):
                await call


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"replicas": "3"}, "Cluster: replicas: pass int, not str"),
        ({"controllers": "deployment"}, "controllers: pass a list, not str"),
        ({"nodes": ["big"]}, r"nodes\[0\]: pass KubeletConfig, not str"),
    ],
)
def test_an_argument_of_the_wrong_type_is_named(settings: dict[str, object], message: str) -> None:
    with pytest.raises(TypeError, match=message):
        Cluster(**settings)


def test_none_stands_for_no_programs_and_a_string_for_one_controller() -> None:
    config = Cluster(programs=None, controllers="*").config
    assert (config.programs, tuple(config.controllers)) == ((), ("*",))


def test_programs_are_given_as_in_their_file() -> None:
    [rule] = Cluster(programs=[{"image": "shop", "address": "127.0.0.1:8000"}]).config.programs
    assert rule.address == "127.0.0.1:8000"


@pytest.mark.parametrize(
    ("publish", "message"),
    [
        *((each, "as in 8080:30080") for each in ("30080", "0.0.0.0:80:80", "80:0", "70000:80", "1:2/sctp")),
        ("80:30080 81:30080/TCP", "30080 is published twice"),
        ("80:30080 80:30080/udp", "simulated nodes have no ports to publish"),
    ],
)
def test_ports_that_cannot_be_published_are_rejected(publish: str, message: str) -> None:
    with pytest.raises(ValueError, match=message):
        Cluster(publish=publish.split())


def test_options_for_pods_need_programs_or_a_suitable_runtime() -> None:
    Cluster(require_programs=True, publish=["0:30080"], programs=[{"image": "shop", "command": ["shop"]}])
    Cluster(publish=["0:30080"], runtime="process")
    with pytest.raises(ValueError, match="unless you also pass programs"):
        Cluster(require_programs=True)
    with pytest.raises(ValueError, match="host images need the runtime"):
        Cluster(host_images=["shop"], runtime="auto")
