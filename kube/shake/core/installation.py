"""Adapts a project's manifests to a cluster without cert-manager, in which the operator runs as a host
process.

The functions in this module mutate their arguments.
"""

import re
from base64 import b64encode
from collections.abc import Callable, Iterator, Sequence
from typing import Any, Final

from msgspec import Struct

Json = dict[str, Any]

WEBHOOKS: Final = ("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration")
ADD_ONS: Final = ("cert-manager.io", "monitoring.coreos.com")
"""API groups of the add-ons that kubebuilder and operator-sdk manifests expect to be installed."""
OPERATOR_NODE: Final = "shake-operator"
"""The simulated node that holds the operator's pod if the other nodes are real."""
_INJECT_CA_ANNOTATION: Final = "cert-manager.io/inject-ca-from"
_LISTEN_ADDRESS: Final = re.compile(r"(?:^|=)(?:0\.0\.0\.0|127\.0\.0\.1|\[::\])?:([1-9][0-9]{3,4})$")


class OperatorDeployment(Struct, frozen=True, kw_only=True):
    """Where the manifests deploy the operator. ``workload`` is a name such as ``deployment/web``.
    ``container`` is the operator's unmodified container spec, including its probes.
    """

    namespace: str
    workload: str
    account: str
    container: Json

    @property
    def user(self) -> str:
        return f"system:serviceaccount:{self.namespace}:{self.account}"

    @property
    def watched_namespace(self) -> str:
        """The first namespace in $WATCH_NAMESPACE (the kubebuilder and operator-sdk convention), or "" for
        all namespaces.
        """
        for variable in self.container.get("env") or ():
            if variable.get("name") == "WATCH_NAMESPACE":
                path = variable.get("valueFrom", {}).get("fieldRef", {}).get("fieldPath")
                named: str = variable.get("value") or ""
                return self.namespace if path == "metadata.namespace" else named.partition(",")[0]
        return ""


def _get_nested_field(value: Any, *path: str) -> Any:
    """Returns the value at the path, or None. Tolerates wrong types, because the objects have not been
    validated yet.
    """
    for key in path:
        value = value.get(key) if isinstance(value, dict) else None
    return value


def _namespace_or_default(obj: Json) -> str:
    return _get_nested_field(obj, "metadata", "namespace") or "default"


def _iter_workload_containers(objects: Sequence[Json]) -> Iterator[tuple[Json, Json]]:
    for obj in objects:
        if obj["apiVersion"] == "apps/v1" and obj["kind"] in ("Deployment", "StatefulSet"):
            for container in _get_nested_field(obj, "spec", "template", "spec", "containers") or ():
                if isinstance(_get_nested_field(container, "image"), str) and _get_nested_field(
                    obj, "metadata", "name"
                ):
                    yield obj, container


def find_manager_image(objects: Sequence[Json]) -> str | None:
    """Returns the image of the only container, or of the container named "manager". Returns None if there is
    no unique match.
    """
    containers = [container for _, container in _iter_workload_containers(objects)]
    named = [each for each in containers if each.get("name") == "manager"] or containers
    return named[0]["image"] if len(named) == 1 else None


def prepare_operator_deployment(
    objects: Sequence[Json], image: str, fits: Callable[[str], bool], node: str = ""
) -> OperatorDeployment:
    """Adapts the operator's container so that the operator can be killed and restarted.

    ``fits(name)`` must be true for the operator's image. Raises ValueError unless exactly one container
    matches. If ``node`` is given, the pod is assigned to it.
    """
    containers = list(_iter_workload_containers(objects))
    found = [each for each in containers if fits(each[1]["image"])]
    if len(found) != 1:
        listed = ", ".join(f"{each['image']} in {obj['metadata']['name']}" for obj, each in containers)
        raise ValueError(
            f"the operator must be one container of a Deployment in the set-up, but {len(found)} have the image {image}"
            + (f"; the images are {listed}" if listed else ": give its manifests with --setup")
        )
    workload, container = found[0]
    pod, original = workload["spec"]["template"]["spec"], dict(container)
    workload["spec"]["replicas"] = 1
    if node:
        pod |= {"nodeName": node, "nodeSelector": None, "affinity": None}
    # Remove the probes. They would slow down each trial, and make the kubelet restart an operator that a
    # fault has killed.
    for probe in ("startupProbe", "livenessProbe", "readinessProbe"):
        container.pop(probe, None)
    # Add any port in the container's arguments to its ``ports`` list, because only listed ports are remapped
    # to free host ports. Generated manifests often don't list the metrics port.
    words = [*(container.get("command") or ()), *(container.get("args") or ())]
    named = {int(address[1]) for word in words if (address := _LISTEN_ADDRESS.search(str(word)))}
    ports = list(container.get("ports") or ())
    undeclared = sorted(named - {_get_nested_field(each, "containerPort") for each in ports})
    container["ports"] = [*ports, *({"containerPort": each} for each in undeclared)]
    return OperatorDeployment(
        namespace=_namespace_or_default(workload),
        workload=f"{workload['kind'].lower()}/{workload['metadata']['name']}",
        account=pod.get("serviceAccountName") or pod.get("serviceAccount") or "default",
        container=original,
    )


def get_api_group(obj: Json) -> str:
    return str(obj["apiVersion"]).rpartition("/")[0]


def missing_add_ons(objects: Sequence[Json]) -> set[str]:
    """Returns the API groups of the expected add-ons, such as cert-manager, for which ``objects`` contains no CRD."""
    crds = (each for each in objects if each["kind"] == "CustomResourceDefinition")
    return {*ADD_ONS} - {_get_nested_field(each, "spec", "group") for each in crds}


def undeclared_namespaces(objects: Sequence[Json]) -> set[str]:
    """Returns the namespaces that contain one of the objects, but are not among the objects themselves."""
    used = (_get_nested_field(each, "metadata", "namespace") for each in objects)
    declared = [
        _get_nested_field(each, "metadata", "name") for each in objects if each["kind"] == "Namespace"
    ]
    return {each for each in used if each and isinstance(each, str) and each not in declared}


def emulate_cert_manager(
    objects: Sequence[Json], issue: Callable[[Sequence[str]], dict[str, bytes]]
) -> tuple[list[Json], list[str]]:
    """Emulates cert-manager and its CA injector. Returns the TLS Secrets and a message for each missing CA.

    ``issue`` takes host names and returns Secret data. Raises ValueError if a Certificate has no
    ``secretName``.
    """
    secrets, bundles, problems = [], {}, []
    given = {
        (_namespace_or_default(each), _get_nested_field(each, "metadata", "name"))
        for each in objects
        if each["kind"] == "Secret"
    }
    for obj in objects:
        if (get_api_group(obj), obj["kind"]) == ("cert-manager.io", "Certificate"):
            name = f"{_namespace_or_default(obj)}/{_get_nested_field(obj, 'metadata', 'name')}"
            if not (secret := _get_nested_field(obj, "spec", "secretName")):
                raise ValueError(f"the Certificate {name} has no spec.secretName")
            if (_namespace_or_default(obj), secret) in given:
                continue
            hosts = [*(obj["spec"].get("dnsNames") or ()), *(obj["spec"].get("ipAddresses") or ())]
            data = {key: b64encode(value).decode() for key, value in issue(hosts).items()}
            metadata = {"name": secret, "namespace": _namespace_or_default(obj)}
            head = {"apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/tls"}
            secrets.append({**head, "metadata": metadata, "data": data})
            bundles[_INJECT_CA_ANNOTATION, name] = bundles[
                f"{_INJECT_CA_ANNOTATION}-secret", f"{_namespace_or_default(obj)}/{secret}"
            ] = data["ca.crt"]
    for obj in objects:
        for key in (_INJECT_CA_ANNOTATION, f"{_INJECT_CA_ANNOTATION}-secret"):
            source = _get_nested_field(obj, "metadata", "annotations", key)
            if not source:
                continue
            for client in _find_client_configs(obj):
                if (key, source) in bundles:
                    client["caBundle"] = bundles[key, source]
                elif not client.get("caBundle"):
                    problems.append(
                        f"the {obj['kind']} {_get_nested_field(obj, 'metadata', 'name')} asks for the CA of {source} in its annotation "
                        f"{key}, but the set-up has no such Certificate: add it"
                    )
    return secrets, problems


def _find_client_configs(obj: Json) -> list[Json]:
    """Returns the parts of an object that take a ``caBundle``."""
    parts = [_get_nested_field(each, "clientConfig") for each in obj.get("webhooks") or ()]
    parts.append(_get_nested_field(obj, "spec", "conversion", "webhook", "clientConfig"))
    parts.append(obj.get("spec") if obj["kind"] == "APIService" else None)
    return [each for each in parts if isinstance(each, dict)]
