"""The example operator with planted bugs, and its test as a function."""

from collections.abc import Awaitable, Callable
from typing import Any, NamedTuple

from kube import Client
from tests.e2e.harness import REPOSITORY

EXAMPLE = REPOSITORY / "examples/operator"
CRD = EXAMPLE / "crd.yaml"
SMALL_CLUSTER: dict[str, Any] = {"nodes": 0, "scheduler": False, "controllers": ["garbagecollector"]}
"""All that a site needs."""


class Bug(NamedTuple):
    """``edits`` are pairs of old and new source text. The trial ``trial`` shows the bug as ``difference``."""

    trial: str
    difference: str
    edits: tuple[str, ...] = ()


def with_edits(source: str, edits: tuple[str, ...]) -> str:
    for old, new in zip(edits[::2], edits[1::2], strict=True):
        assert source.count(old) == 1, old
        source = source.replace(old, new)
    return source


def operator(*edits: str) -> Callable[[Client], Awaitable[None]]:
    names: dict[str, Any] = {"__name__": "sites"}
    exec(with_edits((EXAMPLE / "sites.py").read_text(), edits), names)
    return names["operate"]


async def set_pages(client: Client, pages: int, namespace: str = "default") -> None:
    metadata = {"name": "blog", "namespace": namespace}
    site = {"apiVersion": "example.com/v1", "kind": "Site", "metadata": metadata, "spec": {"pages": pages}}
    await client.apply(site)
    await client.wait_for(site, lambda found: (found.status or {}).get("pages") == pages, timeout=60)


async def create_scale_delete(client: Client, propagation: Any = "Background") -> None:
    for pages in (2, 1, 2):
        await set_pages(client, pages)
    await client.delete("site", "blog", propagation_policy=propagation)
    await client.wait_for_deletion("site", "blog")


ENTRY = "ConfigMap kube-public/blog-<uid>"
_STEPS = "            await self.register(site)\n            await self.scale(site)\n            await self.report(site)\n"
_ADD_FINALIZER = "            await self.set_finalizers(site, [*site.metadata.finalizers, FINALIZER])\n"
_DELETE_ENTRY = "            await self.delete(entry_of(site), namespace=DIRECTORY)\n"
_REMOVE_FINALIZER = "            await self.set_finalizers(site, [each for each in site.metadata.finalizers if each != FINALIZER])\n"
_ENQUEUE = "        if changed := new or old:\n"
_RETRY = "asyncio.get_running_loop().call_later(RETRY_SECONDS, self.queue.put_nowait, key)"

BUGS = {
    "two writes that must both happen": Bug(
        "kill:patch Site default/blog",
        f"{ENTRY} is missing",
        (
            "            await self.register(site)\n",
            "",
            _ADD_FINALIZER,
            f"{_ADD_FINALIZER}            await self.register(site)\n",
        ),
    ),
    "a phase that is stored too early": Bug(
        "kill:patch Site default/blog/status#3",
        "ConfigMap default/blog-1 is missing",
        (
            _STEPS,
            (
                "            await self.register(site)\n"
                "            if site.status != site.spec:\n"
                "                await self.report(site)\n"
                "                await self.scale(site)\n"
            ),
        ),
    ),
    "a child deleted by name without its uid": Bug(
        "stale:delete ConfigMap default/blog-1",
        "ConfigMap default/blog-1 was deleted and created again",
        (", preconditions=Preconditions(uid=uid)", "", " and await self.is_current(site)", ""),
    ),
    "clean-up on a delete event without a finalizer": Bug(
        "kill:test delete Site default/blog",
        f"{ENTRY} is left over",
        (
            "elif FINALIZER not in site.metadata.finalizers:",
            "elif False:",
            "self.sites.listen(self.enqueue)",
            (
                "self.sites.listen(self.enqueue)\n"
                "            self.sites.listen(lambda old, new: None if new or not old else self.delete(entry_of(old), namespace=DIRECTORY))"
            ),
        ),
    ),
    "a generated name used twice after a lost answer": Bug(
        "lose-answer:create ConfigMap default/blog-log-*",
        "ConfigMap default/blog-log-* is left over",
        (
            "            await self.report(site)\n",
            (
                "            if not site.status and site.metadata.uid not in LOGS:\n"
                "                await self.create(site, generateName='blog-log-', namespace='default')\n"
                "                LOGS.add(site.metadata.uid)\n"
                "            await self.report(site)\n"
            ),
            "RETRY_SECONDS = 0.1",
            "RETRY_SECONDS = 0.1\nLOGS = set()",
        ),
    ),
    "the finalizer removed before the clean-up": Bug(
        "kill:patch Site default/blog#2",
        f"{ENTRY} is left over",
        (_DELETE_ENTRY + _REMOVE_FINALIZER, _REMOVE_FINALIZER + _DELETE_ENTRY),
    ),
    "a clean-up that can't be repeated": Bug(
        f"lose-answer:delete {ENTRY}",
        "Site default/blog is stuck in deletion",
        (_DELETE_ENTRY, "            await self.client.delete('cm', entry_of(site), namespace=DIRECTORY)\n"),
    ),
    "an error that is only logged": Bug("fail:patch Site default/blog", "the test fails", (_RETRY, "pass")),
    "a conflict that is dropped while events without a new generation are filtered": Bug(
        "conflict:patch Site default/blog/status#2",
        "the test fails",
        (
            _RETRY,
            f"error.code == 409 or {_RETRY}",
            _ENQUEUE,
            (
                "        same = old and new and old.metadata.generation == new.metadata.generation\n"
                "        if (changed := new or old) and changed.kind == 'Site' and not (same and old.metadata.finalizers):\n"
            ),
        ),
    ),
    "a generated name that is looked for in the cache": Bug(
        "hold:ConfigMap",
        "ConfigMap default/blog-log-* is left over",
        (
            "            await self.report(site)\n",
            (
                "            if not any(each.metadata.generate_name for each in self.maps.lister.list()):\n"
                "                await self.create(site, generateName='blog-log-', namespace='default')\n"
                "            await self.report(site)\n"
            ),
        ),
    ),
    "a step that waits for a state that lasts only briefly": Bug(
        "hide:test delete Site default/blog",
        f"{ENTRY} is left over",
        (
            "elif FINALIZER not in site.metadata.finalizers:",
            "elif False:",
            "if FINALIZER in site.metadata.finalizers:",
            "if True:",
            _REMOVE_FINALIZER,
            "",
        ),
    ),
    "something without an owner created from an old cache": Bug(
        "stale:create ConfigMap kube-public/blog-<uid>",
        f"{ENTRY} is left over",
        (
            'deleted site.\n        live = await self.client.get("site", site.metadata.name, namespace=site.metadata.namespace)',
            "deleted site.\n        live = site",
        ),
    ),
    "children that are replaced at each start": Bug(
        "kill:patch Site default/blog/status",
        "ConfigMap default/blog-0 was deleted and created again",
        (
            "            self.sites.listen(self.enqueue)\n",
            (
                "            for page in self.maps.lister.list(namespace='default'):\n"
                "                await self.delete(page.metadata.name, preconditions=Preconditions(uid=page.metadata.uid))\n"
                "            self.sites.listen(self.enqueue)\n"
            ),
        ),
    ),
}
