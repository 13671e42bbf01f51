"""An argument that takes a list refuses a dict, and a set if its order matters."""

import pytest

from kube import (
    AuthorizationOptions,
    Cluster,
    Controller,
    CustomResource,
    ImageRule,
    KubeletConfig,
    Webhook,
    run_benchmark,
    simulate,
)
from kube.actors import ControllerManager
from kube.simulation import NodeGroup
from kube.testing import shake


async def do_nothing(obj, client):
    pass


def define_class(**options):
    class Site(CustomResource, group="example.com", **options):
        pass


@pytest.mark.parametrize(
    ("call", "name", "value"),
    [
        (Cluster, "host_images", {"shop": "python -m shop"}),
        (Cluster, "host_images", {"a=b", "c=d"}),
        (Cluster, "controllers", {"job": False}),
        (Cluster, "disable_admission_plugins", {"LimitRanger": False}),
        (Cluster, "publish", {"8080": "80"}),
        (AuthorizationOptions, "modes", {"Node", "RBAC"}),
        (NodeGroup, "zones", {"a": 2, "b": 1}),
        (lambda **it: KubeletConfig(node_name="a", **it), "cluster_dns", {"10.0.0.1": "a"}),
        (lambda **it: ImageRule(image="a", **it), "command", {"python": "app.py"}),
        (lambda **it: ImageRule(image="a", **it), "command", {"python", "app.py"}),
        (lambda **it: ImageRule(image="a", **it), "localhost_ports", {5432: 15432}),
        (lambda **it: Controller("pods", do_nothing, **it), "owns", {"secrets": do_nothing}),
        (lambda **it: Controller("pods", do_nothing, **it), "namespaces", {"shop": False}),
        (lambda **it: Webhook("pods", validate=print, **it), "operations", {"DELETE": False}),
        (lambda **it: ControllerManager(None, {}, **it), "controllers", {"*": False}),
        (define_class, "short_names", "st"),
        (define_class, "columns", {"Size": ".spec.size"}),
        (lambda **it: run_benchmark("a.yaml", **it), "up", {"--nodes": "3"}),
        (lambda **it: simulate("a.yaml", **it), "accept", {"volume": False}),
        (lambda **it: shake(do_nothing, **it), "ignore", {"Pod": "status"}),
    ],
)
def test_a_value_that_would_be_misread_is_refused(call, name, value):
    with pytest.raises(TypeError, match=rf"{name}: pass .*(list|tuple)"):
        call(**{name: value})


async def test_the_methods_of_a_client_refuse_such_values():
    async with Cluster(nodes=0) as cluster:
        for command in ({"ls": "-l"}, {"ls", "-l"}):
            with pytest.raises(TypeError, match="command: pass"):
                await cluster.client.exec("web", command)
        with pytest.raises(TypeError, match="groups: pass"):
            cluster.client.as_user("ada", groups={"admins": False})


def test_a_set_is_accepted_where_the_order_does_not_matter():
    assert set(Cluster(cert_sans={"a.example", "b.example"}).config.cert_sans) == {"a.example", "b.example"}
