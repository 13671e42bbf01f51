"""A wrong argument of a controller or the client is refused with its remedy."""

import tempfile

import pytest

from kube import ApiError, Cluster, ConfigurationError, Controller, Operator, Webhook, from_dict
from kube.api.types.core_v1 import Secret
from tests.sdk.sites import Site
from tests.sdk.test_controller import on_virtual_time
from tests.sdk.test_deployed_controller import BARE, do_nothing, secret

SECRETS = Controller("secrets", do_nothing)


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda: Controller("secrets", do_nothing, workers=0), "workers is 1 or more"),
        (lambda: SECRETS.enqueue("a/b/c"), "NAMESPACE/NAME"),
        (lambda: SECRETS.enqueue(5), "NAMESPACE/NAME"),
        (Operator, "pass one or both lists"),
        (lambda: Operator(SECRETS), "pass one or both lists"),
        (lambda: Operator(webhooks=[SECRETS]), "pass one or both lists"),
        (lambda: Operator([SECRETS], name="My Shop"), "lower-case letters"),
        (lambda: from_dict("kind: Pod"), "pass a dict, not str"),
        (lambda: from_dict(Secret()), "pass a dict, not Secret"),
        (lambda: from_dict({"kind": "Pod"}, Site), "Site is not the class of Pod"),
    ],
)
def test_a_mistake_that_needs_no_cluster_is_refused_at_once(call, message):
    with pytest.raises((TypeError, ValueError, ApiError), match=message):
        call()


@on_virtual_time
async def test_a_call_that_cannot_work_names_the_remedy(cluster, client, caplog):
    stored = await client.create(secret("m"))
    mistakes = [
        (lambda: client.set_condition(Secret(), "Ready", True), "the server has returned"),
        (lambda: client.record_event(Secret(), "Made", "text"), "the server has returned"),
        (lambda: client.delete(stored, "a"), "named 'm', not 'a'"),
        (lambda: client.delete(stored, "z"), "named 'm', not 'z'"),
        (lambda: client.scale("secret", "m", 1), "can't be scaled"),
        (lambda: client.create(Secret), "pass a dict or an object"),
        (lambda: Operator([SECRETS, SECRETS]).run(client), "two controllers are named"),
        (lambda: Operator([SECRETS]).run(client, cert_dir="certs"), "need an Operator with webhooks"),
    ]
    for call, message in mistakes:
        with pytest.raises((TypeError, ValueError, ApiError), match=message):
            await call()


@on_virtual_time
async def test_a_key_that_the_controller_cannot_have_is_not_enqueued(cluster, client, caplog):
    scoped = Controller("secrets", do_nothing, namespaces=["default"])
    nodes = Controller("nodes", do_nothing)
    async with Operator([scoped, nodes]).running(client):
        for controller, message in ((scoped, "watches only default"), (nodes, "has no namespace")):
            assert controller.enqueue("a")
            with pytest.raises(ValueError, match=message):
                controller.enqueue("shop/a")


async def test_webhooks_with_an_address_need_a_certificate_even_in_an_embedded_cluster(tmp_path, monkeypatch):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    operator = Operator(webhooks=[Webhook("secrets", validate=lambda _: None)])
    async with Cluster(**BARE) as cluster:
        with pytest.raises(ConfigurationError, match="serving-certs"):
            async with operator.running(cluster.client, webhook_listen=("127.0.0.1", 0)):
                pass
