"""Lists what differs between this API server and a kube-apiserver: resources, fields, gates and default objects.

Usage: python -m tests.compatibility.inventory KUBE_APISERVER [VERSION]

This server emulates VERSION: by default that of the binary, or else the newest that it knows.
"""

import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from itertools import product
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from kube.api.releases.features import FEATURE_SPECS
from kube.base.version import KUBERNETES_VERSIONS
from kube.testing.thread import cluster_in_thread
from tests.compatibility.rest import Rest
from tests.real_apiserver import find_apiserver, real_apiserver

Servers = tuple[Rest, Rest]
"""Ours and theirs."""


@contextmanager
def run_servers(folder: Path, version: str = "") -> Iterator[Servers]:
    with (
        real_apiserver(folder, "--disable-admission-plugins=ServiceAccount") as real,
        closing(Rest(real.kubeconfig)) as theirs,
        cluster_in_thread(
            folder / "ours",
            kubernetes_version=version or min(read_version(theirs), KUBERNETES_VERSIONS[-1]),
            nodes=0,
            controllers=(),
            scheduler=False,
            disable_admission_plugins=("ServiceAccount",),
        ),
        closing(Rest(folder / "ours")) as ours,
    ):
        yield ours, theirs


def read_version(server: Rest) -> str:
    return f"1.{server.get('/version')['minor'].rstrip('+')}"


def discover_resources(server: Rest) -> dict[str, Any]:
    groups = [
        each
        for each in server.get("/apis")["groups"]
        if each["name"] not in ("metrics.k8s.io", "example.com")
    ]
    paths = ["/api/v1", *(f"/apis/{each['groupVersion']}" for group in groups for each in group["versions"])]
    return {path: sorted(server.get(path)["resources"], key=lambda each: each["name"]) for path in paths}


def list_resources(server: Rest) -> Iterator[str]:
    for path, resources in discover_resources(server).items():
        for each in resources:
            each.pop("storageVersionHash", None)  # Kubernetes stores a new kind as beta for one more release
            yield f"{path}/{each.pop('name')} {json.dumps(each, sort_keys=True)}"


def list_fields(server: Rest) -> Iterator[str]:
    for name, schema in server.get("/openapi/v2")["definitions"].items():
        # No /watch/ paths are published here.
        if name.startswith("io.k8s.") and not re.search("metrics|WatchEvent", name):
            yield from (f"{name}.{field}" for field in schema.get("properties", ()))


def _list_default_objects(server: Rest, group: str, *plurals: str) -> Iterator[tuple[str, Any]]:
    for plural in plurals:
        for each in server.get(f"/apis/{group}/v1/{plural}")["items"]:
            metadata = each["metadata"]
            if any("autoupdate" in key for key in metadata.get("annotations", ())):
                yield "/".join(filter(None, (plural, metadata.get("namespace"), metadata["name"]))), each


def list_permissions(server: Rest) -> Iterator[str]:
    group = "rbac.authorization.k8s.io"
    for name, role in _list_default_objects(server, group, "clusterroles", "roles"):
        for rule in role.get("rules") or ():
            keys = "verbs", "apiGroups", "resources", "resourceNames", "nonResourceURLs"
            for parts in product(*(rule.get(key, [""]) for key in keys)):
                yield " ".join(filter(None, (name, *parts)))
    for name, binding in _list_default_objects(server, group, "clusterrolebindings", "rolebindings"):
        for subject in binding.get("subjects", ()):
            yield f"{name} {binding['roleRef']['name']} {json.dumps(subject, sort_keys=True)}"


def list_flow_control(server: Rest) -> Iterator[str]:
    plurals = "flowschemas", "prioritylevelconfigurations"
    for name, each in _list_default_objects(server, "flowcontrol.apiserver.k8s.io", *plurals):
        yield f"{name} {json.dumps(each['spec'], sort_keys=True)}"


def compare(servers: Servers, list_facts: Callable[[Rest], Iterator[str]]) -> list[str]:
    ours, theirs = (set(list_facts(server)) for server in servers)
    assert theirs
    return [f"only {'here' if fact in ours else 'there'}: {fact}" for fact in sorted(ours ^ theirs)]


def read_gate_defaults() -> dict[str, bool]:
    """Returns the gates in the binary's help, which leaves out those that are GA or deprecated."""
    text = subprocess.run([find_apiserver(), "--help"], capture_output=True, text=True, check=True).stdout
    found = re.findall(r"kube:(?!AllAlpha|AllBeta)(\w+)=true\|false \(\w+ - default=(\w+)", text)
    return {name: default == "true" for name, default in found}


def compare_gates(version: str) -> list[str]:
    theirs = read_gate_defaults()
    ours = {name: spec.state_in_version(version) for name, spec in FEATURE_SPECS.items()}
    assert len(theirs) > 100
    states = ((name, ours.get(name, "-"), "on" if is_on else "off") for name, is_on in theirs.items())
    return [f"{name}: {here} here, {there} there" for name, here, there in states if here != there]


def main(arguments: list[str]) -> None:
    if not 1 <= len(arguments) <= 2 or not set(arguments[1:]) <= set(KUBERNETES_VERSIONS):
        sys.exit(__doc__)
    if not (program := shutil.which(arguments[0])):
        sys.exit(f"{arguments[0]} is not an executable file.\n\n{__doc__}")
    os.environ["KUBE_TEST_APISERVER"] = str(Path(program).absolute())
    with TemporaryDirectory() as folder, run_servers(Path(folder), *arguments[1:]) as servers:
        here, there = map(read_version, servers)
        differences = {
            "Resources": compare(servers, list_resources),
            "Fields": compare(servers, list_fields),
            "Feature gates": compare_gates(here),
            f"Default roles, which are always those of {KUBERNETES_VERSIONS[-1]} here": compare(
                servers, list_permissions
            ),
            "Flow schemas and priority levels": compare(servers, list_flow_control),
        }
    sys.stdout.write(f"Here is kube-actors as {here}, and there is kube-apiserver {there}.\n")
    for topic, lines in differences.items():
        sys.stdout.write("\n  ".join((f"\n{topic}: {len(lines)} differences", *lines)) + "\n")


if __name__ == "__main__":
    main(sys.argv[1:])
