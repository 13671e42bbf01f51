"""Judges a plan's pods as the server would admit them: with its defaults, and the changes of its webhooks."""

import json
import time
from dataclasses import replace

from kube.apimachinery.patch.merge import apply_merge_patch
from kube.bench.http.connection import RefusedError
from kube.bench.http.target import NAMESPACES, RunTarget
from kube.bench.inputs import effects
from kube.bench.inputs.effects import Harm
from kube.bench.inputs.plan import Plan
from kube.bench.inputs.sources import ARRIVAL, COPY, RUN, Source, Tree, get_map
from kube.bench.inputs.templates import Copier
from kube.bench.running.discovery import Discovery
from kube.bench.running.guard import Harms
from kube.bench.running.neighbors import Neighbors
from kube.bench.running.preparation import find_field

THROTTLED_ATTEMPTS = 10


class AdmissionCheck:
    """Needs the run's namespace. It may create further empty ones with the run's label, for its dry runs."""

    def __init__(self, plan: Plan, target: RunTarget, discovery: Discovery, neighbors: Neighbors) -> None:
        self._plan = plan
        self._target = target
        self._discovery = discovery
        self._neighbors = neighbors
        self._namespaces: dict[Source, Tree] = {}

    def find_harms(self) -> Harms:
        for sources in (self._plan.setup, *self._plan.sources.values()):
            copier = Copier(self._plan, sources, self._target.run_id)
            for source in sources:
                if source.pod and source not in self._discovery.existing:
                    namespace = self._choose_namespace(source, sources, copier)
                    copy = replace(source, tree=self._fill(copier.build_tree(source)))
                    for subject, harm in self._check(source, copy, namespace):
                        yield f"{source.reference}: {subject}", harm

    def _check(self, source: Source, copy: Source, namespace: Tree) -> Harms:
        pod = copy.pod
        try:
            if copy.kind != "Pod":
                path = self._discovery.resources[source].build_path(namespace["name"])
                copy = replace(copy, tree=self._dry_run(path, copy.tree))
            pod = self._dry_run(f"{NAMESPACES}/{namespace['name']}/pods", self._build_pod(copy))
        except RefusedError as error:
            if error.status == 422:
                raise source.error_at(find_field(error), error.message) from None
            yield "its pods", Harm("cluster", f"can't be checked, because a dry run failed: {error.message}")
        for path, harm in effects.find_harms(pod, effects.KINDS["Pod"]):
            yield f"{path}, which the server gives its pods,", harm
        harms = list(self._neighbors.check_priority(get_map(pod, "spec")))
        for labels in self._list_labels(source, get_map(pod, "metadata", "labels")):
            harms += self._neighbors.check_labels(labels, namespace)
        yield from (("its pods", harm) for harm in harms)

    def _list_labels(self, source: Source, first: Tree) -> list[Tree]:
        """Returns the pods' labels at the start, and after each patch."""
        labels = [first]
        for step in self._plan.steps:
            if step.body and self._plan.find_object(step.workload, step.object) is source:
                patch = replace(
                    source, tree=step.body | {key: source.tree[key] for key in ("apiVersion", "kind")}
                )
                labels.append(apply_merge_patch(labels[-1], get_map(patch.pod, "metadata", "labels")))
        return labels

    def _build_pod(self, copy: Source) -> Tree:
        """Returns the pod that a controller would create, without references to what the run has yet to create."""
        spec = dict(get_map(copy.pod, "spec"))
        pending = {each.kind for each in self._plan.all_sources if each not in self._discovery.existing}
        for kind, fields in (
            ("ServiceAccount", ("serviceAccountName", "serviceAccount")),
            ("PriorityClass", ("priorityClassName", "priority", "preemptionPolicy")),
            ("RuntimeClass", ("runtimeClassName", "overhead")),
        ):
            if kind in pending:
                spec = {key: value for key, value in spec.items() if key not in fields}
        claims = [
            get_map(each, "metadata").get("name") for each in copy.spec.get("volumeClaimTemplates") or ()
        ]
        spec["volumes"] = [each for each in spec.get("volumes") or () if each.get("name") not in claims]
        spec["volumes"] += [{"name": name, "persistentVolumeClaim": {"claimName": name}} for name in claims]
        metadata = {key: get_map(copy.pod, "metadata", key) for key in ("labels", "annotations")}
        return {"metadata": metadata | {"generateName": f"{copy.metadata['name']}-"}, "spec": spec}

    def _choose_namespace(self, source: Source, sources: list[Source], copier: Copier) -> Tree:
        """Returns the metadata of a namespace like the copy's. Its labels decide which webhooks apply."""
        target = self._target
        for each in sources:
            is_home = each.builtin_kind == "Namespace" and each.name == source.namespace
            if is_home and (each.metadata.get("labels") or each.metadata.get("annotations")):
                if each not in self._namespaces:
                    tree = self._fill(copier.build_tree(each))
                    name = f"{target.run_id}-check-{len(self._namespaces)}"
                    tree["metadata"]["name"] = name
                    self._namespaces[each] = target.endpoint.call("POST", NAMESPACES, tree)["metadata"]
                    replace(target, namespace=name).create_default_account()
                return self._namespaces[each]
        found = target.endpoint.call("GET", f"{NAMESPACES}/{target.namespace}", allowed=403)
        return get_map(found, "metadata") or {"name": target.namespace}

    def _fill(self, tree: Tree) -> Tree:
        text = json.dumps(tree).replace(RUN, self._target.run_id).replace(COPY, "0").replace(ARRIVAL, "0")
        return get_map(json.loads(text))

    def _dry_run(self, collection: str, tree: Tree) -> Tree:
        path = f"{collection}?dryRun=All"
        for _ in range(THROTTLED_ATTEMPTS):
            if admitted := self._target.endpoint.call("POST", path, tree, allowed=429):
                return get_map(admitted)
            time.sleep(1)
        return get_map(self._target.endpoint.call("POST", path, tree))
