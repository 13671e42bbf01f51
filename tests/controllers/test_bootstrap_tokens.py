"""Bootstrap tokens end at their time, and until then sign the public description of the cluster."""

import pytest
from running import held
from stepping import Stepper

from kube.api.helpers.bootstrap_tokens import TYPE
from kube.api.types.core_v1 import ConfigMap, Secret
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.controllers.bootstrap_tokens import compute_detached_jws
from tests.variants import vary


def token(token_id, **data):
    fields = {
        "token-id": token_id,
        "token-secret": "f395accd246ae52d",
        "usage-bootstrap-signing": "true",
    } | data
    return Secret(
        metadata=ObjectMeta(name=f"bootstrap-token-{token_id}", namespace="kube-system"),
        type=TYPE,
        data={key: value.encode() for key, value in fields.items()},
    )


def test_the_signature_is_upstreams():
    """The values are those of k8s.io/cluster-bootstrap/token/jws."""
    content = "Hello from the other side. I must have called a thousand times."
    assert (
        compute_detached_jws(content, "joshua", "my voice is my passcode")
        == "eyJhbGciOiJIUzI1NiIsImtpZCI6Impvc2h1YSJ9..VShe2taLd-YTrmWuRkcL_8QTNDHYxQIEBsAYYiIj1_8"
    )


async def test_only_valid_tokens_sign_and_expired_ones_are_deleted(cluster):
    cluster.run("bootstrapsigner", "tokencleaner")
    await cluster.client.create(token("aaaaaa"))
    await cluster.client.create(token("bbbbbb", **{"usage-bootstrap-signing": "false"}))
    await cluster.client.create(token("cccccc", expiration="2001-01-01T00:00:00Z"))
    info = ObjectMeta(name="cluster-info", namespace="kube-public")
    data = {"kubeconfig": "apiVersion: v1\n", "jws-kubeconfig-dddddd": "old"}
    await cluster.client.create(ConfigMap(metadata=info, data=data))
    find = held(cluster, ConfigMap, "cluster-info", "kube-public")

    async def is_signed():
        return set((await find()).data) == {"kubeconfig", "jws-kubeconfig-aaaaaa"}

    async def is_clean():
        return await held(cluster, Secret, "bootstrap-token-cccccc", "kube-system")() is None

    await cluster.until(is_signed)
    await cluster.until(is_clean)
    assert await held(cluster, Secret, "bootstrap-token-bbbbbb", "kube-system")() is not None


INFO = ConfigMap(metadata=ObjectMeta(name="cluster-info", namespace="kube-public"), data={"kubeconfig": "a"})


@pytest.mark.parametrize(
    "cached",
    [
        [token("aaaaaa")],
        [vary(INFO, data={}), token("aaaaaa")],
        [INFO, vary(token("aaaaaa"), type="Opaque")],
        [INFO, token("short")],
        [INFO, token("aaaaaa", **{"token-id": "bbbbbb"})],
        [INFO, token("aaaaaa", **{"token-secret": ""})],
        [INFO, token("aaaaaa", expiration="2001-01-01T00:00:00Z")],
    ],
)
async def test_nothing_is_signed_without_a_kubeconfig_and_a_valid_token(cached):
    assert await Stepper("bootstrapsigner", *cached).reconcile("kube-public/cluster-info") == ""


def test_no_other_config_map_is_signed():
    assert (
        Stepper("bootstrapsigner", token("aaaaaa")).put(vary(INFO, metadata={"namespace": "default"})) == []
    )


async def test_a_token_with_bytes_that_are_no_text_stops_neither_controller():
    good = token("aaaaaa")
    odd = [
        vary(good, data=good.data | {key: b"\xff"}, metadata={"uid": key})
        for key in ("token-id", "token-secret", "expiration")
    ]
    signers = [Stepper("bootstrapsigner", INFO, each) for each in odd]
    signed = [await each.reconcile("kube-public/cluster-info") for each in signers]
    assert signed == ["", "update configmaps/cluster-info", ""]
    cleaner = Stepper("tokencleaner", odd[-1])
    await cleaner.reconcile("kube-system/bootstrap-token-aaaaaa")
    assert cleaner.deleted_uids == ["expiration"]
