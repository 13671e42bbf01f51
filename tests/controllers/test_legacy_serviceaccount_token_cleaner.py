"""Tokens that have not been used for a year are first marked as invalid, and later deleted."""

import pytest
from msgspec.structs import replace
from objects import meta
from running import held
from services import terminating
from stepping import Stepper

from kube.api.helpers.legacy_tokens import INVALID_SINCE, LAST_USED, TRACKING_CONFIG_MAP_NAME
from kube.api.types.core_v1 import (
    ConfigMap,
    ObjectReference,
    Pod,
    PodSpec,
    Secret,
    SecretVolumeSource,
    ServiceAccount,
    Volume,
)
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.time import Time, to_seconds
from kube.controllers.legacy_serviceaccount_token_cleaner import CLEAN_UP_PERIOD, DAY, choose_cleanup_action
from tests.variants import vary

ACCOUNT = ServiceAccount(metadata=ObjectMeta(name="robot", uid="1"), secrets=(ObjectReference(name="t"),))
OLD = Time("2020-01-01T00:00:00Z")
OLDEST = to_seconds(Time("2025-06-15T12:00:00Z"))
MOUNTED = Pod(spec=PodSpec(volumes=(Volume(name="v", secret=SecretVolumeSource(secret_name="t")),)))


def secret(created=OLD, uid="1", **labels):
    annotations = {"kubernetes.io/service-account.name": "robot", "kubernetes.io/service-account.uid": uid}
    names = {"used": LAST_USED, "invalid": INVALID_SINCE}
    labels = {names[name]: value for name, value in labels.items()}
    return Secret(
        metadata=ObjectMeta(name="t", creation_timestamp=created, annotations=annotations, labels=labels),
        type="kubernetes.io/service-account-token",
    )


@pytest.mark.parametrize(
    ("token", "account", "pods", "step"),
    [
        (secret(), ACCOUNT, (), "mark"),
        (secret(created=Time("2025-07-01T00:00:00Z")), ACCOUNT, (), "keep"),
        (secret(used="2025-06-15"), ACCOUNT, (), "keep"),
        (secret(used="2025-06-14"), ACCOUNT, (), "mark"),
        (secret(used="yesterday"), ACCOUNT, (), "keep"),
        (secret(used="1.6.2025"), ACCOUNT, (), "keep"),
        (secret(), None, (), "keep"),
        (secret(uid="2"), ACCOUNT, (), "keep"),
        (secret(), replace(ACCOUNT, secrets=()), (), "keep"),
        (secret(), ACCOUNT, (MOUNTED,), "keep"),
        (secret(invalid="2025-06-15"), ACCOUNT, (), "keep"),
        (secret(invalid="2025-06-14"), ACCOUNT, (), "delete"),
        (secret(invalid="no day"), ACCOUNT, (), "mark"),
    ],
)
def test_the_cleaner_chooses_the_next_step_for_a_token(token, account, pods, step):
    assert choose_cleanup_action(token, account, pods, OLDEST) == step


async def test_an_unused_token_is_deleted_after_two_years(cluster):
    client = cluster.client
    account = await client.create(
        ServiceAccount(metadata=meta("robot"), secrets=(ObjectReference(name="t"),))
    )
    made = secret(uid=account.metadata.uid)
    await client.create(replace(made, metadata=replace(made.metadata, namespace="default")))
    since = ConfigMap(
        metadata=ObjectMeta(name=TRACKING_CONFIG_MAP_NAME, namespace="kube-system"),
        data={"since": "2000-01-01"},
    )
    await client.create(since)
    cluster.clock.ahead = CLEAN_UP_PERIOD + 2 * DAY
    cluster.run("legacy-serviceaccount-token-cleaner")
    find = held(cluster, Secret, "t")

    async def is_marked():
        return INVALID_SINCE in (await find()).metadata.labels

    await cluster.until(is_marked)


@pytest.mark.parametrize(
    ("token", "since", "actions"),
    [
        (secret(), "2020-01-01", "patch secrets/t"),
        (secret(invalid="2021-01-01"), "2020-01-01", "delete secrets/t"),
        (secret(used="2023-11-01"), "2020-01-01", ""),
        (secret(created=None), "2020-01-01", ""),
        (terminating(secret()), "2020-01-01", ""),
        (secret(), "2023-01-01", ""),
        (secret(), "no day", ""),
    ],
)
async def test_a_token_is_touched_only_after_a_year_of_tracked_disuse(token, since, actions):
    responses = {f"get configmaps/{TRACKING_CONFIG_MAP_NAME}": ConfigMap(data={"since": since})}
    stepper = Stepper("legacy-serviceaccount-token-cleaner", token, ACCOUNT, responses=responses)
    assert await stepper.reconcile("t", without=("get", "requeue")) == actions


@pytest.mark.parametrize(
    ("token", "user", "actions"),
    [
        (secret(), "default", "patch secrets/t"),
        (secret(invalid="2021-01-01"), "third", "delete secrets/t"),
        (secret(), "shop", ""),
    ],
)
async def test_only_a_pod_of_its_namespace_keeps_a_token_and_a_used_one_is_not_deleted(token, user, actions):
    responses = {f"get configmaps/{TRACKING_CONFIG_MAP_NAME}": ConfigMap(data={"since": "2020-01-01"})}
    cached = [
        vary(each, metadata={"namespace": "shop", "resource_version": "7"}) for each in (token, ACCOUNT)
    ]
    pod = vary(MOUNTED, metadata={"name": "web", "namespace": user})
    stepper = Stepper("legacy-serviceaccount-token-cleaner", *cached, pod, responses=responses)
    assert await stepper.reconcile("shop/t", without=("get", "requeue")) == actions
    for write in stepper.requests[1:]:
        assert write.namespace == "shop"
        assert write.verb == "patch" or write.options.delete.preconditions.resource_version == "7"
