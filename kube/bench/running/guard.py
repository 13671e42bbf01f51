"""Finds what a plan would do to others on a cluster that the command did not start. It only reads."""

from collections.abc import Iterator
from dataclasses import replace
from functools import cache

from kube.api.helpers.default_class import DEFAULT_STORAGE_CLASS
from kube.apimachinery.patch.merge import apply_merge_patch
from kube.bench.http.connection import RefusedError
from kube.bench.http.target import RunTarget
from kube.bench.inputs import effects
from kube.bench.inputs.effects import DISK, NEIGHBORS, UNKNOWN, Harm
from kube.bench.inputs.host_names import find_service_names
from kube.bench.inputs.plan import Plan
from kube.bench.inputs.sources import COPY, CRD, RUN, Source, Tree, find_values, get_map, get_storage_class
from kube.bench.inputs.templates import Copier
from kube.bench.running.discovery import DiscoveredResource, Discovery

Harms = Iterator[tuple[str, Harm]]
_SHARED_NAME = "has a name by which others can use it, and the cleanup would remove it"
_NEW_API = Harm("cluster", "adds an API for everyone, and the cleanup would delete all objects of that kind")
_SERVICES = DiscoveredResource("v1", "services", True)
_SHARED_SERVICES = {("kubernetes", "default"), ("kube-dns", "kube-system")}


class Guard:
    def __init__(self, plan: Plan, target: RunTarget, discovery: Discovery) -> None:
        self._plan = plan
        self._target = target
        self._created = [each for each in plan.all_sources if each not in discovery.existing]
        self._resources = discovery.resources
        self._list = cache(self._list_objects)

    def find_harms(self) -> Harms:
        """Yields each harm with the object and the field that cause it."""
        known = set()
        for source in self._created:
            for path, harm in (*self._check(source, source), *self._check_name(source)):
                known.add((source, path, harm))
                yield f"{source.reference}: {path or 'it'}", harm
        yield from self._check_host_names()
        if self._plan.command:
            yield from self._check_operator()
        for step in self._plan.steps:
            if step.body:
                original = self._plan.find_object(step.workload, step.object)
                assert original is not None  # the plan has checked its steps
                tree = apply_merge_patch(
                    original.tree, step.body | {key: original.tree[key] for key in ("apiVersion", "kind")}
                )
                for path, harm in (
                    *self._check(replace(original, tree=tree), original),
                    *self._check_patch(original, step.body),
                ):
                    if (original, path, harm) not in known:
                        yield f"the patch of {original.reference}: {path or 'it'}", harm

    def _check(self, source: Source, original: Source) -> Harms:
        """``source`` is the plan's object ``original``, or the result of patching it."""
        if source.is_custom:
            rule = effects.CUSTOM_KINDS.get(source.kind) if source.is_namespaced else UNKNOWN
        else:
            rule = effects.KINDS.get(source.kind, UNKNOWN)
        if rule != NEIGHBORS or self._plan.namespace:
            yield from effects.find_harms(source.tree, rule)
        for pvc in source.list_pvcs():
            if why := self._check_storage_class(get_storage_class(pvc)):
                yield "its PVC" if source.pod else "", Harm("disks", why)
        if self._plan.namespace:
            yield from self._check_neighbors(source, original)

    def _check_operator(self) -> Harms:
        """An operator reconciles every object of its kinds that it can see, and not only the copies."""
        served = {self._plan.find_object(step.workload, step.object) for step in self._plan.steps}
        for resource in sorted({self._resources[each] for each in self._created if each in served}):
            for namespace in ("", self._target.namespace):  # the user may lack the right to list all
                path = f"{resource.build_path(namespace)}?limit=1"
                try:
                    listed = self._target.endpoint.call("GET", path, allowed=404)
                except RefusedError as error:
                    if error.status != 403:
                        raise
                    continue
                for each in get_map(listed).get("items") or ():
                    why = f"could also change the existing {resource.plural}, such as {each['metadata']['name']}"
                    yield "the operator", Harm("neighbors", why)
                break

    def _check_host_names(self) -> Harms:
        """Only the cluster can tell that ``db.prod`` is a Service, to which a copy's programs could write."""
        everywhere = self._list("/api/v1/services")
        for sources in (self._plan.setup, *self._plan.sources.values()):
            copier = Copier(self._plan, sources, self._target.run_id)
            named = {
                each
                for source in sources
                for each in find_service_names(replace(source, tree=copier.build_tree(source)))
            }
            services = list(everywhere or ())
            if everywhere is None:
                namespaces = {self._plan.namespace, *(each for _, each in copier.ambiguous_hosts)}
                for namespace in filter(None, namespaces):
                    services += self._list(_SERVICES.build_path(namespace)) or ()
            existing = {
                (each["metadata"]["name"], each["metadata"]["namespace"]) for each in services
            } - _SHARED_SERVICES
            own = {each.name for each in sources if each.builtin_kind == "Service"}
            for name, namespace in sorted(named | copier.ambiguous_hosts):
                if (name, namespace or self._plan.namespace) in existing:
                    why = "leads to an existing Service"
                    if name in own:
                        suffix = f".{self._plan.namespace}.svc" if self._plan.namespace else ""
                        why += f", and not to the copy's: write {name}{suffix}"
                    yield f"the host name {name}.{namespace}".rstrip("."), Harm("neighbors", why)

    def _check_name(self, source: Source) -> Harms:
        if RUN in source.name or source.builtin_kind in (*effects.ADMISSION_KINDS, "APIService"):
            return
        if source.kind == CRD:
            yield "", _NEW_API
        elif not source.is_namespaced and (source.is_singleton or COPY in source.name):
            yield "", Harm("cluster", _SHARED_NAME)
        elif self._plan.namespace and source.is_singleton:
            yield "", Harm("neighbors", _SHARED_NAME)

    def _check_patch(self, source: Source, body: Tree) -> Harms:
        """A patch is sent as it was written, so it could undo the confinement."""
        fields = {*body, *get_map(body, "metadata")} - {"metadata", "annotations", "rules"}
        if source.builtin_kind in effects.CONFINED_KINDS and fields:
            yield "", Harm("cluster", "can extend it to other people's objects")
        if get_map(body, "metadata").get("labels", {}) is None:
            yield "metadata.labels", Harm("cluster", "removes the label by which the cleanup finds it")
        if "priorityClassName" in get_map(body, "spec", "template", "spec") or any(
            find_values(body, "priorityClassName")
        ):
            yield "priorityClassName", Harm("scheduling", "can preempt other people's pods")
        if self._plan.namespace:
            for field in ("selector", "podSelector", "podAntiAffinity"):
                if field in get_map(body, "spec") or any(find_values(body, field)):
                    yield field, NEIGHBORS
            for field, harm in (("claimName", DISK), ("scaleTargetRef", NEIGHBORS)):
                if any(find_values(body, field)):
                    yield field, harm

    def _check_storage_class(self, name: str | None) -> str:
        volumes = self._list("/api/v1/persistentvolumes")
        classes = self._list("/apis/storage.k8s.io/v1/storageclasses")
        if volumes is None or classes is None:
            return "may bind someone else's volume: you may not list volumes and their classes, so that is unchecked"
        classes = classes + [each.tree for each in self._created if each.kind == "StorageClass"]
        policies = {get_map(each, "metadata").get("name"): each.get("reclaimPolicy") for each in classes}
        defaults = [
            get_map(each, "metadata").get("name")
            for each in classes
            if "true" in map(get_map(each, "metadata", "annotations").get, DEFAULT_STORAGE_CLASS)
        ]
        names = defaults if name is None and defaults else [name or ""]
        for each in volumes:
            if not each["spec"].get("claimRef") and (get_storage_class(each) or "") in names:
                return f"can bind the existing volume {each['metadata']['name']}, which the cleanup would release or erase"
        if any(policies.get(each) == "Retain" for each in names):
            return "would leave a disk behind, because its StorageClass has the reclaim policy Retain"
        return ""

    def _check_neighbors(self, source: Source, original: Source) -> Harms:
        """Checks the references of an object in a namespace that others use too."""
        siblings = next((each for each in self._plan.sources.values() if original in each), [])
        own = {(each.kind, each.name) for each in self._created if each.is_singleton or each in siblings}
        for field in ("scaleTargetRef", "targetRef"):
            scaled = get_map(source.spec, field)
            if scaled and (str(scaled.get("kind")), str(scaled.get("name"))) not in own:
                yield f"spec.{field}", NEIGHBORS
        for name in find_values(source.pod, "claimName"):
            if ("PersistentVolumeClaim", str(name)) not in own:
                yield f"the PVC {name}", DISK

    def _list_objects(self, path: str) -> list[Tree] | None:
        """Returns None if the user may not list them."""
        listed = self._target.endpoint.call("GET", path, allowed=403)
        return None if listed is None else list(listed["items"])
