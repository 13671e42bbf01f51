"""An operator with kopf, in a process of its own, and bugs that are planted in it."""

import sys
from pathlib import Path

import pytest

from kube import Client
from kube.testing import ShakeResult, shake
from tests.shake.planted import CRD, ENTRY, SMALL_CLUSTER, Bug, set_pages, with_edits

OPERATOR = """
import sys
from contextlib import suppress

# kopf imports these clients if they are installed, which would take most of each trial.
sys.modules.update(kubernetes=None, kubernetes_asyncio=None)

import kopf

from kube import AlreadyExistsError, Client, NotFoundError

settings = kopf.OperatorSettings()
settings.networking.error_backoffs = settings.queueing.error_delays = [0.1] * 10
client = Client.from_kubeconfig()


@kopf.on.event("example.com", "sites")
async def add_finalizer(meta, patch, **_):
    finalizers, own = meta.get("finalizers", []), settings.persistence.finalizer
    if own not in finalizers and "deletionTimestamp" not in meta:
        patch["metadata"] = {"finalizers": [*finalizers, own], "resourceVersion": meta["resourceVersion"]}


@kopf.on.create("example.com", "sites", backoff=0.1)
@kopf.on.update("example.com", "sites", backoff=0.1)
async def serve(name, uid, spec, patch, **_):
    metadata = {"name": f"{name}-{uid}", "namespace": "kube-public"}
    with suppress(AlreadyExistsError):
        await client.create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata})
    await client.patch("cm", metadata["name"], {"data": {"pages": str(spec["pages"])}}, namespace="kube-public")
    await client.patch("site", name, {"status": {"pages": spec["pages"]}}, subresource="status")


@kopf.on.delete("example.com", "sites", backoff=0.1)
async def clean_up(name, uid, **event):
    with suppress(NotFoundError):
        await client.delete("cm", f"{name}-{uid}", namespace="kube-public")


kopf.configure()
kopf.run(settings=settings, standalone=True, clusterwide=True)
"""
_REPORT = '    await client.patch("site", name, {"status": {"pages": spec["pages"]}}, subresource="status")\n'
_ADDS_FINALIZER = '@kopf.on.event("example.com", "sites")\n'
BUGS = {
    "clean-up on a delete event without a finalizer": Bug(
        "hide:test delete Site default/blog",
        f"{ENTRY} is left over",
        (
            _ADDS_FINALIZER,
            "",
            '@kopf.on.delete("example.com", "sites", backoff=0.1)',
            '@kopf.on.event("example.com", "sites")',
            "**event):\n",
            '**event):\n    if event["type"] != "DELETED":\n        return\n',
        ),
    ),
    "two writes that must both happen": Bug(
        f"kill:create {ENTRY}",
        f"{ENTRY} differs in data.pages",
        ('    await client.patch("cm"', '        await client.patch("cm"'),
    ),
    # kopf stores that the handler is done before it stores the status that the handler has returned.
    "a phase that is stored too early": Bug(
        "kill:patch Site default/blog#2",
        "Site default/blog differs in status.pages",
        (_REPORT, '    patch.status["pages"] = spec["pages"]\n'),
    ),
    "a generated name used twice after a lost answer": Bug(
        "lose-answer:create ConfigMap default/log-*",
        "ConfigMap default/log-* is left over",
        (
            _REPORT,
            '    await client.create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"generateName": "log-"}})\n'
            + _REPORT,
        ),
    ),
    # kopf 1.45 repeats its patch, gets 422, and keeps the patch for the next event. It calls no handler for an event that
    # comes with such a patch. The patch changes nothing by then, so no further event follows.
    "the finalizer left to kopf": Bug(
        "lose-answer:patch Site default/blog", f"{ENTRY} is missing", (_ADDS_FINALIZER, "")
    ),
}


async def create_and_delete(client: Client) -> None:
    await set_pages(client, 1)
    await client.delete("site", "blog")
    await client.wait_for_deletion("site", "blog", timeout=None)


def shaken(folder: Path, edits: tuple[str, ...]) -> ShakeResult:
    (folder / "sites.py").write_text(with_edits(OPERATOR, edits))
    command = [sys.executable, folder / "sites.py"]
    return shake(command, create_and_delete, setup=CRD, check=not edits, **SMALL_CLUSTER)


@pytest.mark.slow
@pytest.mark.parametrize("name", BUGS)
def test_a_bug_is_found_without_a_hint(name: str, tmp_path: Path) -> None:
    bug = BUGS[name]
    (finding,) = [
        each for each in shaken(tmp_path, bug.edits).findings if bug.trial in (each.trial, *each.also)
    ]
    assert bug.difference in [each.what for each in finding.differences]


@pytest.mark.slow
@pytest.mark.parametrize("_", range(20))
def test_the_correct_operator_has_no_finding(_: int, tmp_path: Path) -> None:  # it is no fixture
    assert shaken(tmp_path, ()).trials > 20
