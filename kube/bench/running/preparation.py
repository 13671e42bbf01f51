"""Prepares a cluster for a plan: creates the setup, and lets the server check each object."""

import json
import re
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from urllib.parse import quote

from kube.api.readiness import Goal, is_ready, parse_goal
from kube.apimachinery.config_files import Path, parse_path
from kube.apimachinery.patch.merge import apply_merge_patch
from kube.bench.definition import Step
from kube.bench.errors import BenchmarkError, NotReadyError
from kube.bench.http.connection import APPLY_PATCH, MERGE_PATCH, RefusedError
from kube.bench.http.target import RunTarget
from kube.bench.inputs.effects import ADMISSION_KINDS
from kube.bench.inputs.plan import Plan
from kube.bench.inputs.sources import ARRIVAL, COPY, CRD, RUN, Source, Tree, count_kinds
from kube.bench.inputs.templates import Copier
from kube.bench.running.cleanup import RunCleanup
from kube.bench.running.discovery import DiscoveredResource, Discovery

POLL_SECONDS = 0.05
NEW_CRD_SECONDS = 5.0
"""Kubernetes delays each create by two seconds while a CRD is new, which lasts up to this long."""
_PODS = DiscoveredResource("v1", "pods", True)
_PATCH_TYPES = {
    "merge": MERGE_PATCH,
    "apply": APPLY_PATCH,
    "strategic": "application/strategic-merge-patch+json",
}
_FIELD_IN_MESSAGE = re.compile(r'(?:unknown field "|is invalid: \[?|struct field \w*\.)([\w.\[\]]+)')


@dataclass(frozen=True)
class Template:
    """One object of a copy. Its strings can have the placeholder ``COPY``."""

    source: Source
    collection: str
    query: str
    """The start of a URL that selects this kind in the whole run. Further parameters can be appended."""
    namespace: str
    name: str
    body: str
    goal: Goal | None
    """None if the object only has to exist."""

    def key_of(self, copy: int) -> tuple[str, str]:
        return self.namespace.replace(COPY, str(copy)), self.name.replace(COPY, str(copy))

    def path_of(self, copy: int) -> str:
        return f"{self.collection}/{self.name}".replace(COPY, str(copy))


@dataclass(frozen=True)
class PreparedPatch:
    suffix: str
    """What follows the object's name in the URL."""
    body: str
    content_type: str


class Preparation:
    """Registers everything with ``cleanup`` before it is created. Raises ConfigFileError and BenchmarkError."""

    def __init__(
        self,
        plan: Plan,
        target: RunTarget,
        discovery: Discovery,
        cleanup: RunCleanup,
        *,
        has_namespace: bool = False,
        check: Callable[[], None] = lambda: None,
    ) -> None:
        """``check`` is called when the run's namespace exists, and nothing else does."""
        self.plan = plan
        self.target = target
        self.discovery = discovery
        self._timeout = max(step.timeout for step in plan.steps)
        self._spans_namespaces = any(map(plan.has_namespaces, plan.workloads))
        self._copiers = {name: Copier(plan, sources, target.run_id) for name, sources in plan.sources.items()}
        self.pod_query = self._build_query(_PODS)
        self.notes = list(self._list_notes())
        created = [each for each in plan.all_sources if each not in discovery.existing]
        self.has_new_kinds = any(each.kind == CRD and each.is_singleton for each in created)
        try:
            cleanup.collections |= self._check_access(created)
            if not has_namespace and not target.guest_id:
                cleanup.create_namespace(json.loads(self._encode(plan.namespace_labels)))
        except RefusedError as error:
            if error.status != 403 or target.guest_id:
                raise
            raise BenchmarkError(f"{error}. With rights to only one namespace, give --namespace") from None
        check()
        self._create_singletons()
        self.templates = {name: list(self._build_templates(name)) for name in plan.workloads}
        for index, step in enumerate(plan.steps):
            if step.patch:
                self._check_patch(step, index)

    def find_template(self, step: Step) -> Template:
        source = self.plan.find_object(step.workload, step.object)
        return next(each for each in self.templates[step.workload] if each.source is source)

    def list_deletion_stages(self, workload: str) -> list[list[Template]]:
        """Each stage waits for the one before: a finalizer may need the copy's own operator, and its namespace."""
        templates = self.templates[workload][::-1]
        has_pods = any(each.source.has_pods for each in templates)
        first = [each for each in templates if has_pods and each.source.is_custom]
        second = [each for each in templates if each not in first and not each.source.is_scaffolding]
        last = [each for each in templates if each.source.builtin_kind == "Namespace"]
        return [stage for stage in (first, second, last) if stage]

    def build_patch(self, step: Step) -> PreparedPatch:
        if step.scale:
            return PreparedPatch("/scale", self._encode({"spec": {"replicas": step.replicas}}), MERGE_PATCH)
        template = self.find_template(step)
        suffix = f"/{step.subresource}" if step.subresource else ""
        body = self._copiers[step.workload].rewrite_hosts(step.body)
        if step.type == "apply":
            suffix += "?fieldManager=kube-bench-apply&force=true"
            body = apply_merge_patch(json.loads(template.body), body)
        usual = "merge" if template.source.is_custom else "strategic"
        return PreparedPatch(suffix, self._encode(body), _PATCH_TYPES[step.type or usual])

    def _encode(self, tree: Tree) -> str:
        return self._fill(json.dumps(tree, separators=(",", ":")))

    def _fill(self, text: str) -> str:
        return text.replace(RUN, self.target.run_id)

    def _build_query(self, resource: DiscoveredResource) -> str:
        path = resource.build_path("" if self._spans_namespaces else self.target.namespace)
        if self.plan.keeps_sample:  # the operator may replace the labels of a copy
            return f"{path}?"
        is_private = resource.is_namespaced and not self._spans_namespaces and not self.plan.namespace
        # An operator's pods lack the run's label.
        if is_private or (resource == _PODS and any(each.is_custom for each in self.plan.all_sources)):
            return f"{path}?"
        return f"{path}?labelSelector={quote(self.target.selector)}&"

    def _list_notes(self) -> Iterator[str]:
        if existing := self.discovery.existing:
            yield f"The cluster already has these, which are used as they are: {', '.join(each.reference for each in existing)}."
        if kinds := count_kinds(
            each for each in self.plan.all_sources if each.builtin_kind in ADMISSION_KINDS
        ):
            yield f"These are confined to the objects of the run: {kinds}."

    def _check_access(self, created: list[Source]) -> set[str]:
        """Returns the collections that the cleanup must search, and checks that the user may do so."""
        resources = {self.discovery.resources[each] for each in created}
        if not self.plan.namespace:
            resources = {each for each in resources if not each.is_namespaced}
        else:
            if any(each.pod for each in created):
                resources.add(_PODS)
            if any(each.list_pvcs() for each in created):  # those of a StatefulSet outlast it
                resources.add(DiscoveredResource("v1", "persistentvolumeclaims", True))
        paths = {each.build_path(self.target.namespace) for each in resources}
        for path in sorted(paths):
            self.target.endpoint.call("GET", f"{path}?limit=1", allowed=404)
        if self._spans_namespaces:
            self.target.endpoint.call("GET", f"{self.pod_query}limit=1")
        return paths

    def _create_singletons(self) -> None:
        plan = self.plan
        setup = Copier(plan, plan.setup, self.target.run_id)
        bodies = {each: self._encode(setup.build_tree(each)) for each in plan.setup}
        for name, sources in plan.sources.items():
            # An APIService or a CRD's conversion webhook is served by the workload's first copy.
            position = [step.create for step in plan.steps].index(name)
            first = sum(step.total for step in plan.steps[:position] if step.create or step.churn)
            for each in sources:
                if each.is_singleton:
                    bodies[each] = self._encode(self._copiers[name].build_tree(each)).replace(
                        COPY, str(first)
                    )
        for is_crd in (True, False):
            batch = [
                each
                for each in bodies
                if (each.kind == CRD) == is_crd and each not in self.discovery.existing
            ]
            for each in batch:
                try:
                    path = f"{self._build_path(each)}?fieldValidation=Strict"
                    self.target.endpoint.call("POST", path, bodies[each].encode(), allowed=409)
                except RefusedError as error:
                    raise each.error_at(find_field(error), error.message) from None
            for each in batch:
                self._wait_until_ready(each)

    def _build_path(self, source: Source) -> str:
        return self.discovery.resources[source].build_path(self.target.namespace)

    def _wait_until_ready(self, source: Source) -> None:
        goal = _choose_goal(source)
        path = f"{self._build_path(source)}/{self._fill(source.name)}"
        end = time.perf_counter() + self._timeout
        while goal and not goal.is_met(found := self.target.endpoint.call("GET", path)):
            if time.perf_counter() > end:
                raise NotReadyError(
                    f"{source.reference} of the setup is not ready after {self._timeout:g} s: {json.dumps(found.get('status'))}",
                    self.target.namespace,
                    self._fill(source.reference) if source.has_pods else "",
                )
            time.sleep(POLL_SECONDS)

    def _build_templates(self, name: str) -> Iterator[Template]:
        until = self.plan.workloads[name].until
        copier = self._copiers[name]
        sources = [each for each in self.plan.sources[name] if not each.is_singleton]
        main = self.plan.find_object(name)
        awaited = [each for each in sources if each.is_custom] or [each for each in sources if each is main]
        for source in sources:
            tree = copier.build_tree(source)
            error = self._dry_run(source, tree)
            if error and not (len(sources) > 1 and _may_lack_its_copy(source, error)):
                raise source.error_at(find_field(error), error.message)
            if source in awaited and until and self.plan.command and not error:
                self._require_unmet_goal(source, tree, until)
            resource = self.discovery.resources[source]
            namespace = self._fill(copier.get_namespace(source))
            yield Template(
                source,
                resource.build_path(namespace),
                self._build_query(resource),
                namespace,
                self._fill(tree["metadata"]["name"]),
                self._encode(tree),
                parse_goal(until) if until and source in awaited else _choose_goal(source),
            )
        is_judged = until or not self.plan.workloads[name].watch or any(each.has_pods for each in sources)
        if not is_judged and (custom := next((each for each in sources if each.is_custom), None)):
            raise custom.error_at(
                (),
                "nothing says when this custom resource is ready: give a condition, as in --until Ready. "
                "To measure only its creation, give --until create",
            )

    def _require_unmet_goal(self, source: Source, tree: Tree, until: str) -> None:
        """A workload file may also have objects that the operator does not serve."""
        if self.plan.is_sample or until.lower() != "create":
            body = self._encode(tree).replace(COPY, "0").replace(ARRIVAL, "0").encode()
            stored = self.target.endpoint.call("POST", f"{self._build_path(source)}?dryRun=All", body)
            try:
                is_met = parse_goal(until).is_met(stored)
            except ValueError as error:
                raise BenchmarkError(f"--until: {error}") from None
            if is_met:
                raise BenchmarkError(f"{until} holds before the operator has run: choose another --until")

    def _check_patch(self, step: Step, index: int) -> None:
        """No object exists yet, so the server checks a patched copy. Without merged lists, only its syntax counts."""
        template = self.find_template(step)
        error = self._dry_run(template.source, apply_merge_patch(json.loads(template.body), step.body))
        is_strategic = self.build_patch(step).content_type == _PATCH_TYPES["strategic"]
        if error is None or (is_strategic and (error.status == 422 or ".$" in error.message)):
            return
        if error.status in (400, 422):
            raise self.plan.error_at(("steps", index, "with", *find_field(error)), error.message)

    def _dry_run(self, source: Source, tree: Tree) -> RefusedError | None:
        # The last copy has the longest name.
        last = sum(step.total for step in self.plan.steps if step.create or step.churn) - 1
        body = self._encode(tree).replace(COPY, str(last)).replace(ARRIVAL, "0")
        try:
            self.target.endpoint.call(
                "POST",
                f"{self._build_path(source)}?dryRun=All&fieldValidation=Strict",
                body.encode(),
                allowed=429,
            )
        except RefusedError as error:
            return error
        return None


def find_field(error: RefusedError) -> Path:
    found = _FIELD_IN_MESSAGE.search(error.message)
    return parse_path(found[1]) if found else ()


def _choose_goal(source: Source) -> Goal | None:
    """A PVC is not awaited, because it may never get the pod that it needs to be bound."""
    is_awaited = source.kind == CRD or (source.has_pods and not source.spec.get("suspend"))
    return Goal(is_ready) if is_awaited else None


def _may_lack_its_copy(source: Source, error: RefusedError) -> bool:
    """A dry run happens outside the copy's namespace, and before its ServiceAccounts and Roles exist."""
    if error.status == 409:
        return bool(source.namespace)
    return error.status in (403, 404) and source.kind in ("Pod", "RoleBinding", "ClusterRoleBinding")
