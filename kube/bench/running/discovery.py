"""Finds the paths under which a cluster serves a plan's kinds. It only reads."""

import re
from typing import NamedTuple
from urllib.parse import quote

from kube.apimachinery.config_files import suggest_name
from kube.bench.http.target import RunTarget
from kube.bench.inputs.plan import Plan
from kube.bench.inputs.sources import CRD, RUN, Source, get_map


class DiscoveredResource(NamedTuple):
    version: str
    plural: str
    is_namespaced: bool

    def build_path(self, namespace: str = "") -> str:
        scope = f"/namespaces/{namespace}" if namespace and self.is_namespaced else ""
        return f"{_build_prefix(self.version)}{scope}/{self.plural}"


def _build_prefix(version: str) -> str:
    return f"/apis/{version}" if "/" in version else f"/api/{version}"


class Discovery:
    """Also sets ``is_namespaced`` of the plan's custom resources. Raises ConfigFileError and BenchmarkError."""

    def __init__(self, plan: Plan, target: RunTarget) -> None:
        self._target = target
        self._served: dict[str, dict[str, DiscoveredResource]] = {}
        self._crds = [each.spec for each in plan.all_sources if each.kind == CRD and each.is_singleton]
        self.resources = {each: self._find_resource(each) for each in plan.all_sources}
        for source, resource in self.resources.items():
            source.is_namespaced = resource.is_namespaced
        self.existing = [each for each in plan.all_sources if each.is_singleton and self._exists(each)]
        """The objects that the run would create once, but that the cluster has already."""

    def list_kinds(self, version: str) -> dict[str, DiscoveredResource]:
        if not self._served.get(version):
            served = self._target.endpoint.call("GET", _build_prefix(version), allowed=404)
            self._served[version] = {
                each["kind"]: DiscoveredResource(version, each["name"], each["namespaced"])
                for each in get_map(served).get("resources") or ()
                if "/" not in each["name"]
            }
        return self._served[version]

    def _find_resource(self, source: Source) -> DiscoveredResource:
        version = source.tree["apiVersion"].replace(RUN, self._target.run_id)
        if not re.fullmatch(r"([a-z0-9][a-z0-9.-]*/)?[a-z0-9-]+", version):
            raise source.error_at(("apiVersion",), f"{version} is not an apiVersion such as apps/v1")
        kinds = self.list_kinds(version)
        if source.kind in kinds:
            return kinds[source.kind]
        for spec in self._crds:
            names = get_map(spec, "names")
            versions = [
                f"{spec.get('group')}/{get_map(each).get('name')}" for each in spec.get("versions") or ()
            ]
            if names.get("kind") == source.kind and source.tree["apiVersion"] in versions:
                return DiscoveredResource(version, names.get("plural", ""), spec.get("scope") != "Cluster")
        hint = "check the apiVersion, or add its CRD to the manifest or to --setup"
        if kinds:
            hint = suggest_name(source.kind, list(kinds), "kinds")
        raise source.error_at(("kind",), f"the cluster has no kind {source.kind} in {version}: {hint}")

    def _exists(self, source: Source) -> bool:
        target = self._target
        if RUN in source.name or (source.is_namespaced and not target.guest_id):
            return False
        if source.kind == CRD:  # a user with one namespace may not read CRDs
            for each in source.spec.get("versions") or ():
                kinds = self.list_kinds(quote(f"{source.spec.get('group')}/{get_map(each).get('name')}"))
                if get_map(source.spec, "names").get("kind") in kinds:
                    return True
        path = f"{self.resources[source].build_path(target.namespace)}/{quote(source.name)}"
        return bool(target.endpoint.call("GET", path, allowed=404))
