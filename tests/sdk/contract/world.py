"""The objects that each case of the contract starts with, and how outcomes are made comparable between servers."""

import re
import warnings
from subprocess import CalledProcessError, CompletedProcess

import msgspec

import kube
from kube.api.resources import Resource
from kube.apimachinery.meta.v1 import Status
from kube.client.interface import ObjectList

NAMESPACES = ("default", "other")
"""The client's own namespace, and the one for the option ``namespace``."""
RUNNING = "running"
"""The label of the pods whose logs and ports are read. No case changes them."""
NODE = "node-0"
RESOURCES = ("deployments", "pods")
CRD = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: sites.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: sites, kind: Site}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
"""
_VOLATILE = {"uid", "resourceVersion", "creationTimestamp", "lastTransitionTime", "lastProbeTime", "time"}


def manifest(api_version, kind, name, **fields):
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, **fields}


def deployment(name, replicas=1, **spec):
    template = {
        "metadata": {"labels": {"app": name}},
        "spec": {"containers": [{"name": "main", "image": "a"}]},
    }
    spec = {"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": template, **spec}
    return manifest("apps/v1", "Deployment", name, spec=spec) | {
        "metadata": {"name": name, "labels": {"app": name}}
    }


def pod(name, node, annotations=None, **spec):
    spec = {"containers": [{"name": "main", "image": "a"}], "automountServiceAccountToken": False, **spec}
    metadata = {"name": name, "labels": {"app": name}, "annotations": annotations or {}}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec | {"nodeName": node}}


def _running(namespace):
    containers = [{"name": "main", "image": "shout", "ports": [{"name": "http", "containerPort": 80}]}]
    containers.append({"name": "side", "image": "a"})
    script = {}
    for name in ("main", "side"):
        script[f"sim.kube-actors.dev/logs.{name}"] = f"{name} in {namespace}\nsecond\nthird\n"
        script[f"sim.kube-actors.dev/exec.{name}"] = (
            f"$ tee\n{name} in {namespace}\n[stdin]\n$ fail\n2> failed in {name}\n[exit 3]\n"
        )
    return pod(RUNNING, NODE, script, containers=containers)


class World:
    """The state of one server. ``admin`` is a client that is not under test."""

    def __init__(self, admin, kubeconfig):
        self.admin = admin
        self.kubeconfig = kubeconfig
        self.version = ""
        """The resource version between the creations of the Deployments a and b."""
        self._seeded = {}
        self._current = {}

    async def prepare(self):
        await self.admin.apply([manifest("v1", "Namespace", "other"), CRD])
        await self.admin.discover("sites")
        node = await self.admin.wait_for("node", NODE, lambda _: True, timeout=20)
        await self.admin.patch(node, {"spec": {"podCIDR": "10.244.0.0/24"}})  # no controller does it
        for namespace in NAMESPACES:
            about = {"kind": "Deployment", "name": "a", "namespace": namespace}
            event = manifest("v1", "Event", "a", involvedObject=about, reason="Noted")
            await self.admin.apply([manifest("v1", "ServiceAccount", "default"), event], namespace=namespace)
            await self.admin.create(_running(namespace), namespace=namespace)
        for namespace in NAMESPACES:
            await self.admin.wait_for("pod", RUNNING, "Ready", namespace=namespace, timeout=20)

    async def objects(self):
        """The Deployments and pods that cases may change, by resource."""
        return {
            each: list(await self.admin.list(each, label_selector=f"app!={RUNNING}")) for each in RESOURCES
        }

    async def reset(self):
        """Seeds each resource anew if the last case has changed it."""
        changed = [
            each for each in RESOURCES if not self._seeded or self._current[each] != self._seeded[each]
        ]
        for resource in changed:
            for each in self._current.get(resource, ()):
                if each.metadata.finalizers:
                    await self.admin.patch(each, {"metadata": {"finalizers": None}}, type="merge")
            for namespace in NAMESPACES:
                await self.admin.delete_collection(
                    resource, namespace=namespace, label_selector=f"app!={RUNNING}", grace_period_seconds=0
                )
            await (self._seed_pods() if resource == "pods" else self._seed_deployments())
        if changed:
            self._seeded = self._current = await self.objects()

    async def _seed_deployments(self):
        for name in "abc":
            for namespace in NAMESPACES:
                (made,) = await self.admin.apply(deployment(name), namespace=namespace, field_manager="seed")
            if name == "a":
                self.version = made.metadata.resource_version

    async def _seed_pods(self):
        """Each namespace gets two pods on a node that does not exist, and one without a node."""
        for namespace in NAMESPACES:
            pods = [pod("a", "absent"), pod("b", "absent"), pod("unbound", "")]
            await self.admin.create_from_manifest(pods, namespace=namespace)

    async def outcome(self, call):
        """The result or error of a call, its warnings, and the objects that it has changed, created or deleted."""
        before = _by_uid(self._seeded)
        with warnings.catch_warnings(record=True) as warned:
            warnings.simplefilter("always", UserWarning)
            try:
                result = comparable(await call)
            except kube.ApiError as error:
                result = {"raises": type(error).__name__, "code": error.code}
            except CalledProcessError as error:
                result = {"raises": "CalledProcessError", "code": error.returncode, "stderr": error.stderr}
            except (TimeoutError, TypeError, ValueError, LookupError, kube.KubeconfigError) as error:
                result = {"raises": type(error).__name__}
        self._current = await self.objects()
        after = _by_uid(self._current)
        return {
            "result": result,
            "warnings": [str(each.message) for each in warned if each.category is UserWarning],
            "written": comparable([each for uid, each in after.items() if each != before.get(uid)]),
            "deleted": [repr(each) for uid, each in before.items() if uid not in after],
        }


def _by_uid(objects):
    return {each.metadata.uid: each for resource in RESOURCES for each in objects[resource]}


def _manager(entry):
    return entry["manager"], entry["operation"], entry.get("subresource", "")


def comparable(value):
    """Without what differs from run to run."""
    match value:
        case ObjectList():
            return comparable(value.items)
        case Resource():
            return value.gvr, value.kind, value.namespaced
        case Status():
            return {"status": value.status}
        case CompletedProcess():
            return value.returncode, value.stdout, value.stderr
        case msgspec.Struct():
            return comparable(kube.to_dict(value))
        case {"managedFields": [*entries]} if entries != (ordered := sorted(entries, key=_manager)):
            return comparable(value | {"managedFields": ordered})  # a server orders them by time
        case dict():
            return {comparable(key): comparable(each) for key, each in value.items() if key not in _VOLATILE}
        case list() | tuple():
            return [comparable(each) for each in value]
        case str():
            value = re.sub(r'"uid":"[^"]*"', "UID", value)  # in the managed fields of owner references
            return re.sub(r"\d{4}-\d\d-\d\dT[\d:.]+Z", "TIME", value)
    return value
