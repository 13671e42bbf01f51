"""The changes that ``samples`` derives find bugs that need no fault. The operator runs in virtual time."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from itertools import count
from typing import Any

import pytest

from kube import ApiError, Client, Informer, NotFoundError
from kube.shake.core.report import exit_status, format_report
from kube.shake.programs import FunctionProgram
from kube.testing import ShakeResult, ShakeSetupError, shake
from tests.shake import planted

CRD = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: shops.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {kind: Shop, plural: shops}
  versions:
  - name: v1
    served: true
    storage: true
    subresources: {status: {}}
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec:
            type: object
            required: [replicas, image, public, region, currency, tier]
            x-kubernetes-validations: [{rule: self.tier == oldSelf.tier}]
            properties:
              replicas: {type: integer, minimum: 1}
              image: {type: string}
              public: {type: boolean}
              hosts: {type: array, items: {type: string}}
              region: {type: string, x-kubernetes-validations: [{rule: self == oldSelf}]}
              tier: {type: string}
              currency: {type: string}
              banner: {type: string}
          status: {type: object, x-kubernetes-preserve-unknown-fields: true}
"""
SAMPLE = """
apiVersion: example.com/v1
kind: Shop
metadata: {name: shop}
spec: {replicas: 1, image: "shop:v1", public: true, hosts: [a], region: eu, currency: euro, tier: gold}
"""


class Shops:
    """A shop has a Deployment, a ConfigMap, and a Secret if it is public. It keeps its first currency, and says so."""

    def __init__(self, bug: str) -> None:
        self.bug = bug

    async def __call__(self, client: Client) -> None:
        changed = asyncio.Event()
        async with (
            Informer[Any](client, "shops") as shops,
            Informer[Any](client, "deployments") as deployments,
        ):
            for informer in (shops, deployments):
                informer.listen(lambda *_: changed.set())
            while await changed.wait():
                changed.clear()
                try:
                    for shop in (await client.list("shops")).items:
                        await self.reconcile(client, shop)
                except ApiError:
                    asyncio.get_running_loop().call_later(0.1, changed.set)

    async def reconcile(self, client: Client, shop: Any) -> None:
        spec, name = shop.spec, shop.metadata.name
        owner = {"apiVersion": shop.api_version, "kind": shop.kind, "name": name, "uid": shop.metadata.uid}

        async def apply(version: str, kind: str, **fields: Any) -> None:
            metadata = {"name": name, "ownerReferences": [owner]}
            await client.apply({"apiVersion": version, "kind": kind, "metadata": metadata, **fields})

        if self.bug == "waits for a healthy state":
            with suppress(NotFoundError):
                if (await client.get("deployment", name)).status.unavailable_replicas:
                    return
        if self.bug == "refuses to shrink":
            with suppress(NotFoundError):
                if (await client.get("deployment", name)).spec.replicas > spec["replicas"]:
                    await client.patch(shop, {"status": {"error": "not supported"}}, subresource="status")
                    return
        currency = (shop.status or {}).get("currency", spec["currency"])
        hosts = spec["hosts"] if self.bug == "needs an optional field" else spec.get("hosts", [])
        data = {"currency": currency, "banner": spec.get("banner", ""), **dict.fromkeys(hosts, "served")}
        if self.bug == "only adds":
            with suppress(NotFoundError):
                data = {**(await client.get("configmap", name)).data, **data}
        await apply("v1", "ConfigMap", data=data)
        pod = {
            "metadata": {"labels": {"app": name}},
            "spec": {"containers": [{"name": "a", "image": spec["image"]}]},
        }
        selector = {"matchLabels": {"app": name}}
        await apply(
            "apps/v1",
            "Deployment",
            spec={"replicas": spec["replicas"], "selector": selector, "template": pod},
        )
        if spec["public"]:
            await apply("v1", "Secret")
        elif self.bug != "never switches off":
            with suppress(NotFoundError):
                await client.delete("secret", name)
        error = "" if currency == spec["currency"] else "the currency cannot be changed"
        await client.patch(shop, {"status": {"currency": currency, "error": error}}, subresource="status")


def shaken(
    bug: str | Callable[[Client], Awaitable[None]] = "", samples: str = SAMPLE, **options: Any
) -> ShakeResult:
    has_pods = "Invalid/Image" in options.get("only", "")
    options = {"patience": 2, **({} if has_pods else planted.SMALL_CLUSTER), **options}
    operator = Shops(bug) if isinstance(bug, str) else bug
    return shake(
        operator, setup=CRD, samples=samples, virtual_time=True, check=False, runs=2, jobs=1, **options
    )


@pytest.mark.long
@pytest.mark.parametrize(
    ("bug", "change", "difference"),
    [
        (
            "never switches off",
            "set spec.public to false",
            "unlike a fresh object: Secret default/shop is left over",
        ),
        (
            "only adds",
            "remove spec.hosts.0",
            "unlike a fresh object: ConfigMap default/shop differs in data.a",
        ),
        (
            "only adds",
            "add spec.hosts.1",
            "after taking it back: ConfigMap default/shop differs in data.a-shake",
        ),
        (
            "waits for a healthy state",
            'set spec.image to "Invalid/Image"',
            "after taking it back: Deployment default/shop differs in spec.template.spec.containers[a].image",
        ),
        ("needs an optional field", "remove spec.hosts", "the operator ends"),
    ],
)
def test_a_bug_is_found_by_a_change(bug: str, change: str, difference: str) -> None:
    (finding,) = shaken(bug, only=f"change:Shop default/shop {change}").findings
    assert difference in [each.what for each in finding.differences]


@pytest.mark.long
def test_the_correct_operator_passes_all_changes_and_its_refusals_are_counted() -> None:
    result = shaken(only="change")
    assert [each.verdict for each in result.outcomes] == ["clean"] * 9, format_report(result)
    assert result.planned == 9
    assert result.left_out["with changes of immutable fields"] == 1  # the region
    assert (
        result.left_out["with changes that are refused"] == 2
    )  # the tier by the server, the currency by the operator


@pytest.mark.long
def test_a_change_that_the_operator_refuses_to_take_back_is_counted() -> None:
    result = shaken("refuses to shrink", only="change:* spec.replicas to 2")
    assert (result.outcomes, result.left_out["with changes that are refused"]) == ([], 1), format_report(
        result
    )
    assert exit_status(result) == 3


@pytest.mark.long
@pytest.mark.parametrize("nodes", [1, 0], ids=["with running pods", "with pods that never start"])
def test_the_correct_operator_recovers_from_a_bad_change(nodes: int) -> None:
    result = shaken(only='change:* to "Invalid/Image"', nodes=nodes)
    assert [each.verdict for each in result.outcomes] == ["clean"], format_report(result)


@pytest.mark.long
@pytest.mark.parametrize(("kinds", "verdict"), [("shop cm", "clean"), ("cm", "finding")])
def test_an_operator_may_record_history_in_an_annotation_of_the_sample(kinds: str, verdict: str) -> None:
    class ShopsWithMemory(Shops):
        async def reconcile(self, client: Client, shop: Any) -> None:
            await super().reconcile(client, shop)
            annotations = {"applied": str(shop.metadata.generation)}
            for kind in kinds.split():
                await client.patch(await client.get(kind, "shop"), {"metadata": {"annotations": annotations}})

    result = shaken(ShopsWithMemory(""), only="change:* spec.replicas to 2")
    assert [each.verdict for each in result.outcomes] == [verdict], format_report(result)


@pytest.mark.long
@pytest.mark.parametrize("odd_run", [2, 4], ids=["the first trial", "the second trial"])
def test_a_finding_of_a_change_has_only_the_differences_of_both_trials(odd_run: int) -> None:
    starts = count()

    class MoodyShops(Shops):
        async def __call__(self, client: Client) -> None:
            data = {"odd": str(next(starts) == odd_run)}
            await client.create(
                {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "mood"}, "data": data}
            )
            await super().__call__(client)

    (finding,) = shaken(MoodyShops("never switches off"), only="change:* spec.public to false").findings
    assert [each.key.kind for each in finding.differences] == ["Secret"]


class ShopsWithServers(Shops):
    """Always logs that it can't reach ``host``. It needs that host to change the replicas or the currency, but
    only the currency has an error of its own.
    """

    def __init__(self, host: str) -> None:
        super().__init__("never switches off")
        self.host = host
        self.log = ""

    async def __call__(self, client: Client) -> None:
        self.log = ""
        await super().__call__(client)

    async def reconcile(self, client: Client, shop: Any) -> None:
        error = f"dial tcp: lookup {self.host}: no such host at {asyncio.get_running_loop().time()}\n"
        self.log += f"no version: {error}"
        with suppress(NotFoundError):
            if (await client.get("deployment", "shop")).spec.replicas != shop.spec["replicas"]:
                return
            if (await client.get("configmap", "shop")).data["currency"] != shop.spec["currency"]:
                self.log += f"no conversion: {error}"
                return
        await super().reconcile(client, shop)


@pytest.mark.long
@pytest.mark.parametrize(
    ("change", "host", "verdict"),
    [
        pytest.param("currency", "shop.default.svc", "not confirmed", id="a new error"),
        pytest.param("replicas", "shop.default.svc", "not confirmed", id="an old error and no rollout"),
        pytest.param("public", "shop.default.svc", "finding", id="an old error and another bug"),
        pytest.param("currency", "example.com", "finding", id="a host outside the cluster"),
    ],
)
def test_a_change_that_needs_a_simulated_pod_to_respond_is_not_a_finding(
    monkeypatch: pytest.MonkeyPatch, change: str, host: str, verdict: str
) -> None:
    operator = ShopsWithServers(host)
    monkeypatch.setattr(FunctionProgram, "read_output", lambda *_: operator.log)
    (outcome,) = shaken(operator, only=f"change:* set spec.{change} *").outcomes
    assert (outcome.verdict, host in outcome.reason) == (verdict, verdict == "not confirmed")


@pytest.mark.long
def test_changes_take_turns_with_the_kinds_of_faults() -> None:
    kinds = [each.trial.partition(":")[0] for each in shaken(budget="1s").outcomes]
    assert {*kinds[: len({*kinds})]} == {*kinds} > {"change", "kill", "fail"}


@pytest.mark.long
def test_a_storage_class_that_only_the_sample_names_is_created() -> None:
    async def operator(client: Client) -> None:
        assert (await client.get("storageclass", "fast")).provisioner == "rancher.io/local-path"
        await Shops("")(client)

    options = {"setup": CRD.replace("banner", "dataStorageClass"), "runs": 2, "jobs": 1, "budget": 1}
    sample = SAMPLE.replace("tier:", "dataStorageClass: fast, tier:")
    result = shake(
        operator, samples=sample, virtual_time=True, check=False, **options, **planted.SMALL_CLUSTER
    )
    assert "These StorageClasses were created, because the samples name them: fast." in result.notes


@pytest.mark.long
def test_a_run_is_repeated_if_the_operator_has_lost_its_lease() -> None:
    starts = count()

    async def stalled(client: Client) -> None:
        if next(starts) in (0, 3, 4):  # in learning, and in the trial
            raise SystemExit("leader election lost")
        await planted.operator()(client)

    options = {"setup": planted.CRD, "only": "change:* to 2", "runs": 2, "jobs": 1, **planted.SMALL_CLUSTER}
    assert shake(stalled, samples=SITE, virtual_time=True, **options).trials == 1


SITE = {"apiVersion": "example.com/v1", "kind": "Site", "metadata": {"name": "blog"}, "spec": {"pages": 1}}


@pytest.mark.long
@pytest.mark.parametrize("is_planted", [True, False])
def test_the_derived_test_deletes_so_that_faults_show(is_planted: bool) -> None:
    bug = planted.BUGS["the finalizer removed before the clean-up"]
    operator = planted.operator(*bug.edits * is_planted)
    options = {"setup": planted.CRD, "only": bug.trial, "runs": 2, "jobs": 1, **planted.SMALL_CLUSTER}
    result = shake(operator, samples=SITE, virtual_time=True, check=False, **options)
    assert [(each.verdict, each.reason) for each in result.outcomes] == [
        ("finding", bug.difference) if is_planted else ("clean", "")
    ]


@pytest.mark.parametrize(
    ("samples", "message"),
    [
        ("{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}", "no sample is a custom resource"),
        ("{apiVersion: example.com/v1, kind: Shop}", "has no metadata.name"),
    ],
)
def test_unusable_samples_are_explained(samples: str, message: str) -> None:
    with pytest.raises(ShakeSetupError, match=message):
        shaken(samples=samples)
