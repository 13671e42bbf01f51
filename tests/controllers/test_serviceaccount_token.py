"""Secrets with tokens of service accounts."""

from functools import partial

import pytest
from objects import meta
from running import start
from stepping import NOT_FOUND, Stepper, in_shop

from kube.api.helpers.legacy_tokens import ACCOUNT_NAME, TYPE
from kube.api.types.core_v1 import ObjectReference, Secret, ServiceAccount
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.controllers.serviceaccount_token import ACCOUNT_UID, ServiceAccountTokenController, TokenSource
from tests.variants import vary


async def test_a_deleted_secret_leaves_the_list_of_its_own_account_only(cluster):
    source = TokenSource(sign=lambda account, name: f"{account.metadata.name}/{name}")
    await start(cluster, serviceaccount_token=partial(ServiceAccountTokenController, source=source))
    client, listed = cluster.client, (ObjectReference(name="token"),)
    for name in ("another", "owner"):
        metadata = ObjectMeta(name=name, namespace="default")
        await client.create(ServiceAccount(metadata=metadata, secrets=listed))
    annotations = {"kubernetes.io/service-account.name": "owner"}
    metadata = ObjectMeta(name="token", namespace="default", annotations=annotations)
    await client.create(Secret(metadata=metadata, type="kubernetes.io/service-account-token"))

    async def filled():
        return (await client.get(Secret, "token", namespace="default")).data.get("token")

    assert await cluster.until(filled) == b"owner/token"
    await client.delete(Secret, "token", namespace="default")

    async def removed():
        return not (await client.get(ServiceAccount, "owner", namespace="default")).secrets

    await cluster.until(removed)
    assert (await client.get(ServiceAccount, "another", namespace="default")).secrets == listed


SIGNING = partial(ServiceAccountTokenController, source=TokenSource(sign=lambda *_: "signed"))
ACCOUNT = ServiceAccount(metadata=meta("robot", uid="1"), secrets=(ObjectReference(name="t"),))
NAMESAKE = vary(ACCOUNT, metadata={"uid": "2"})
SECRET = Secret(metadata=meta("t", annotations={ACCOUNT_NAME: "robot", ACCOUNT_UID: "1"}), type=TYPE)
GET = "get serviceaccounts/robot"


@pytest.mark.parametrize(
    ("cached", "stored", "actions"),
    [
        ([SECRET, ACCOUNT], ACCOUNT, "update secrets/t"),
        ([SECRET], ACCOUNT, f"{GET}, update secrets/t"),
        ([SECRET, NAMESAKE], ACCOUNT, f"{GET}, update secrets/t"),
        ([SECRET, NAMESAKE], NAMESAKE, f"{GET}, delete secrets/t"),
        ([vary(SECRET, type="Opaque")], NOT_FOUND, ""),
        ([vary(SECRET, data={"token": b"mine", "namespace": b"mine"}), ACCOUNT], ACCOUNT, ""),
    ],
)
async def test_a_secret_is_filled_once_and_deleted_only_if_the_server_lacks_its_account(
    cached, stored, actions
):
    assert await Stepper(SIGNING, *cached, responses={GET: stored}).reconcile("default/t") == actions


async def test_secrets_stay_empty_without_a_signing_key():
    assert await Stepper(ServiceAccountTokenController, SECRET, ACCOUNT).reconcile("default/t") == ""


@pytest.mark.parametrize(
    ("secret", "account"),
    [(SECRET, NAMESAKE), (SECRET, vary(ACCOUNT, secrets=())), (vary(SECRET, type="Opaque"), ACCOUNT)],
)
async def test_an_account_is_not_written_for_a_deleted_secret_that_was_not_its_token(secret, account):
    stepper = Stepper(SIGNING, secret, account)
    stepper.remove(secret)
    assert await stepper.reconcile("default/t") == ""


def test_only_the_deletion_of_an_account_enqueues_its_secrets():
    stepper = Stepper(SIGNING, SECRET)
    assert stepper.put(ACCOUNT) == stepper.put(vary(ACCOUNT, secrets=())) == []
    assert stepper.remove(ACCOUNT) == ["default/t"]


def test_an_account_that_is_replaced_by_a_namesake_enqueues_its_secrets():
    assert Stepper(SIGNING, SECRET, ACCOUNT).put(NAMESAKE) == ["default/t"]


async def test_a_secret_belongs_to_the_account_of_its_namespace():
    secret, account = in_shop(vary(SECRET, metadata={"uid": "7"}), ACCOUNT)
    stepper = Stepper(SIGNING, SECRET, ACCOUNT, secret, account)
    assert await stepper.reconcile("shop/t") == "update secrets/t"
    stepper.remove(secret)
    assert await stepper.reconcile("shop/t") == "update serviceaccounts/robot"
    stepper.put(secret)
    assert stepper.remove(account) == ["shop/t"]
    assert await stepper.reconcile("shop/t") == f"{GET}, delete secrets/t"
    assert (stepper.namespaces, stepper.deleted_uids) == ({"shop"}, ["7"])


async def test_a_filled_secret_names_the_uid_of_its_account():
    stepper = Stepper(SIGNING, vary(SECRET, metadata={"annotations": {ACCOUNT_NAME: "robot"}}), ACCOUNT)
    await stepper.reconcile("default/t")
    assert stepper.written.metadata.annotations[ACCOUNT_UID] == "1"
