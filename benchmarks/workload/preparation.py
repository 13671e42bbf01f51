"""Prepares a cluster for a plan: finds the kinds, creates the setup, and lets the server check each object."""

import json
import re
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from benchmarks.apiserver.connection import APPLY_PATCH, MERGE_PATCH, Endpoint, RefusedError
from benchmarks.apiserver.target import REMOVAL_SECONDS, Target
from benchmarks.harness import BenchmarkError
from benchmarks.workload.definition import Step
from benchmarks.workload.plan import Plan
from benchmarks.workload.readiness import Predicate, build_predicate
from benchmarks.workload.templates import (
    ARRIVAL,
    COPY,
    CRD,
    RUN,
    RUN_LABEL,
    Source,
    Tree,
    build_copy_trees,
    build_setup_tree,
)
from kube.apimachinery.config_files import Path, parse_path, suggest_name
from kube.apimachinery.patch.merge import apply_merge_patch

POLL_SECONDS = 0.05
NEW_CRD_SECONDS = 5.0
"""Kubernetes delays each create by two seconds while a CRD is new, which lasts up to this long."""
_PATCH_TYPES = {
    "merge": MERGE_PATCH,
    "apply": APPLY_PATCH,
    "strategic": "application/strategic-merge-patch+json",
}
_FIELD_IN_MESSAGE = re.compile(r'(?:unknown field "|is invalid: \[?|struct field \w*\.)([\w.\[\]]+)')


@dataclass(frozen=True)
class Template:
    """One object of a copy. Its name and its body have the placeholder ``COPY``."""

    source: Source
    collection: str
    name: str
    body: str
    is_ready: Predicate | None

    def name_of(self, copy: int) -> str:
        return self.name.replace(COPY, str(copy))


@dataclass(frozen=True)
class Patch:
    suffix: str
    """What follows the object's name in the URL."""
    body: str
    content_type: str


class Preparation:
    """``cluster_scoped`` comes from ``removing_cluster_objects``. Raises ConfigFileError and BenchmarkError."""

    def __init__(self, plan: Plan, target: Target, cluster_scoped: set[str]) -> None:
        self.plan = plan
        self.target = target
        self._cluster_scoped = cluster_scoped
        self._timeout = max(step.timeout for step in plan.steps)
        self.new_kinds: set[str] = set()
        self.notes: list[str] = []
        paths = [self._create_once(source) for source in plan.setup]
        for source, path in zip(plan.setup, paths, strict=True):
            self._wait_until_ready(source, path)
        self.templates = {name: list(self._build_templates(name)) for name in plan.workloads}
        for index, step in enumerate(plan.steps):
            if step.patch:
                self._check_patch(step, index)

    def find_template(self, step: Step) -> Template:
        source = self.plan.find_object(step.workload, step.object)
        return next(each for each in self.templates[step.workload] if each.source is source)

    def build_query(self, collection: str) -> str:
        """Returns the start of a URL that selects this run's objects. Further parameters can be appended."""
        if collection in self._cluster_scoped:
            return f"{collection}?labelSelector={RUN_LABEL}%3D{self.target.namespace}&"
        return f"{collection}?"

    def build_patch(self, step: Step) -> Patch:
        if step.scale:
            return Patch("/scale", self._encode({"spec": {"replicas": step.replicas}}), MERGE_PATCH)
        template = self.find_template(step)
        suffix = f"/{step.subresource}" if step.subresource else ""
        body = step.body
        if step.type == "apply":
            suffix += "?fieldManager=kube-bench-apply&force=true"
            body = apply_merge_patch(json.loads(template.body), body)
        usual = "merge" if template.source.is_custom else "strategic"
        return Patch(suffix, self._encode(body), _PATCH_TYPES[step.type or usual])

    def _encode(self, tree: Tree) -> str:
        return self._fill(json.dumps(tree, separators=(",", ":")))

    def _fill(self, text: str) -> str:
        return text.replace(RUN, self.target.namespace)

    def _discover(self, source: Source) -> str:
        """Returns the path of the object's collection."""
        version = self._fill(source.tree["apiVersion"])
        if not re.fullmatch(r"([a-z0-9][a-z0-9.-]*/)?[a-z0-9-]+", version):
            raise source.error_at(("apiVersion",), f"{version} is not an apiVersion such as apps/v1")
        prefix = f"/apis/{version}" if "/" in version else f"/api/{version}"
        end = time.monotonic() + self._timeout
        while True:
            served = self.target.endpoint.call("GET", prefix, allowed=404) or {"resources": []}
            resources = {each["kind"]: each for each in served["resources"] if "/" not in each["name"]}
            if resource := resources.get(source.kind):
                break
            if source.kind not in self.new_kinds or time.monotonic() > end:
                hint = "check the apiVersion, or add its CRD to the manifest"
                if resources:
                    hint = suggest_name(source.kind, list(resources), "kinds")
                raise source.error_at(
                    ("kind",), f"the cluster has no kind {source.kind} in {version}: {hint}"
                )
            time.sleep(POLL_SECONDS)
        if resource["namespaced"]:
            return f"{prefix}/namespaces/{self.target.namespace}/{resource['name']}"
        collection = f"{prefix}/{resource['name']}"
        self.target.endpoint.call("GET", f"{collection}?limit=1")  # the cleanup needs this permission
        self._cluster_scoped.add(collection)
        return collection

    def _create_once(self, source: Source) -> str:
        collection = self._discover(source)
        tree = build_setup_tree(
            source, self.plan.namespaces, is_namespaced=collection not in self._cluster_scoped
        )
        try:
            created = self.target.endpoint.call(
                "POST", f"{collection}?fieldValidation=Strict", self._encode(tree).encode(), allowed=409
            )
        except RefusedError as error:
            raise source.error_at(_find_field(error), error.message) from None
        if created is None:
            self.notes.append(f"The cluster already has {source.reference}, which is used as it is.")
        elif source.kind == CRD:
            self.new_kinds.add(created["spec"]["names"]["kind"])
        return f"{collection}/{self._fill(source.name)}"

    def _wait_until_ready(self, source: Source, path: str) -> None:
        is_ready = build_predicate(source)
        end = time.monotonic() + self._timeout
        while is_ready and not is_ready(found := self.target.endpoint.call("GET", path)):
            if time.monotonic() > end:
                status = json.dumps(found.get("status"))
                raise BenchmarkError(
                    f"{source.reference} of the setup is not ready after {self._timeout:g} s: {status}"
                )
            time.sleep(POLL_SECONDS)

    def _build_templates(self, name: str) -> Iterator[Template]:
        workload = self.plan.workloads[name]
        collections = {source: self._discover(source) for source in self.plan.sources[name]}
        scopes = {source: path not in self._cluster_scoped for source, path in collections.items()}
        needs_label = any(each.watch for each in self.plan.workloads.values()) or [
            each.kind for each in scopes
        ] != ["Pod"]
        trees = build_copy_trees(scopes, self.plan.namespaces, is_labelled=needs_label)
        awaited = [each for each in scopes if each.is_custom] or [self.plan.find_object(name)]
        for (source, collection), tree in zip(collections.items(), trees, strict=True):
            error = self._dry_run(collection, tree)
            # A pod's ServiceAccount or PriorityClass may be part of the copy, which does not exist yet.
            if error and not (error.status == 403 and source.kind == "Pod" and len(trees) > 1):
                raise source.error_at(_find_field(error), error.message)
            is_ready = build_predicate(source, workload.until if source in awaited else "")
            yield Template(
                source, collection, self._fill(tree["metadata"]["name"]), self._encode(tree), is_ready
            )

    def _check_patch(self, step: Step, index: int) -> None:
        """No object exists yet, so the server checks a patched copy. Without merged lists, only its syntax counts."""
        template = self.find_template(step)
        error = self._dry_run(template.collection, apply_merge_patch(json.loads(template.body), step.body))
        is_strategic = self.build_patch(step).content_type == _PATCH_TYPES["strategic"]
        if error is None or (is_strategic and (error.status == 422 or ".$" in error.message)):
            return
        if error.status in (400, 422):
            raise self.plan.error_at(("steps", index, "with", *_find_field(error)), error.message)

    def _dry_run(self, collection: str, tree: Tree) -> RefusedError | None:
        # The last copy has the longest name.
        last = sum(step.count for step in self.plan.steps if step.create or step.churn) - 1
        body = self._encode(tree).replace(COPY, str(last)).replace(ARRIVAL, "0")
        try:
            self.target.endpoint.call(
                "POST", f"{collection}?dryRun=All&fieldValidation=Strict", body.encode(), allowed=429
            )
        except RefusedError as error:
            return error
        return None


def _find_field(error: RefusedError) -> Path:
    found = _FIELD_IN_MESSAGE.search(error.message)
    return parse_path(found[1]) if found else ()


@contextmanager
def removing_cluster_objects(target: Target) -> Iterator[set[str]]:
    """Yields a set for the paths of cluster-scoped collections. The run's objects in them are deleted on exit."""
    collections: set[str] = set()
    try:
        yield collections
    finally:
        selector = f"{RUN_LABEL}={target.namespace}"
        try:
            for collection in sorted(collections):
                _delete_selected(target.endpoint, collection, selector)
        except (BenchmarkError, KeyboardInterrupt):
            kinds = ",".join(sorted(each.rpartition("/")[2] for each in collections))
            print(
                f"Warning: objects may be left; remove them with: kubectl delete {kinds} -l {selector}",
                file=sys.stderr,
            )
            raise


def _delete_selected(endpoint: Endpoint, collection: str, selector: str) -> None:
    end = time.monotonic() + REMOVAL_SECONDS
    while (listed := endpoint.call("GET", f"{collection}?labelSelector={selector}", allowed=404)) and listed[
        "items"
    ]:
        for metadata in (each["metadata"] for each in listed["items"]):
            if "deletionTimestamp" not in metadata:
                endpoint.call("DELETE", f"{collection}/{metadata['name']}", allowed=404)
                end = time.monotonic() + REMOVAL_SECONDS
        if time.monotonic() > end:
            raise BenchmarkError(f"{metadata['name']} is still being deleted after {REMOVAL_SECONDS:.0f} s")
        time.sleep(POLL_SECONDS)
