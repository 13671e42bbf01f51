"""Reads and writes the Secrets in which Helm keeps a release. The format: pkg/storage/driver in helm/helm."""

import gzip
from base64 import b64decode, b64encode
from collections.abc import Iterable, Mapping
from typing import Any, Final, NamedTuple

import msgspec
from msgspec.structs import replace

from kube.api.types.core_v1 import Secret
from kube.apimachinery import serializer
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.sdk.client import Client

FINGERPRINT: Final = "kube-actors.dev/chart"
"""A release's label with the fingerprint of the chart that ``manifests`` installed last. Helm passes it on."""
HELM: Final = "helm"
"""Helm's field manager, and the value of the label ``owner`` by which it finds its releases."""
_NAMESPACE: Final = "default"


class Revision(NamedTuple):
    secret: Secret

    @property
    def number(self) -> int:
        return int(self.secret.metadata.labels["version"])

    @property
    def status(self) -> str:
        return self.secret.metadata.labels.get("status", "")

    @property
    def fingerprint(self) -> str:
        return self.secret.metadata.labels.get(FINGERPRINT, "")

    @property
    def is_pending(self) -> bool:
        return self.status.startswith("pending-")

    def decode(self) -> dict[str, Any]:
        return msgspec.json.decode(gzip.decompress(b64decode(self.secret.data["release"])), type=dict)

    def to_failed(self) -> Secret:
        record = self.decode()
        record["info"]["status"] = "failed"
        metadata = replace(self.secret.metadata, labels={**self.secret.metadata.labels, "status": "failed"})
        return replace(self.secret, metadata=metadata, data=_encode(record))

    def with_objects(self, objects: Iterable[Any]) -> Secret:
        """Adds objects, which Helm then upgrades and uninstalls with the others."""
        record = self.decode()
        record["manifest"] = f"{record.get('manifest', '')}\n{_format_manifest(objects)}"
        return replace(self.secret, data=_encode(record))


async def list_revisions(client: Client, release: str, owners: Iterable[str] = (HELM,)) -> list[Revision]:
    """Returns the oldest first."""
    selector = f"owner in ({','.join(owners)}),name={release}"
    secrets = await client.list(Secret, namespace=_NAMESPACE, label_selector=selector)
    return sorted(map(Revision, secrets), key=lambda each: each.number)


def build_first_revision(
    release: str, chart: dict[str, Any], objects: list[Any], labels: Mapping[str, str], time: str
) -> Secret:
    """``chart`` has the keys ``metadata`` and ``values``."""
    info = {
        "first_deployed": time,
        "last_deployed": time,
        "status": "deployed",
        "description": "Adopted the objects of an installation without Helm",
    }
    record = {
        "name": release,
        "namespace": _NAMESPACE,
        "version": 1,
        "info": info,
        "chart": chart,
        "manifest": _format_manifest(objects),
    }
    own = {"name": release, "owner": HELM, "status": "deployed", "version": "1", **labels}
    return Secret(
        metadata=ObjectMeta(name=name_revision(release, 1), namespace=_NAMESPACE, labels=own),
        type="helm.sh/release.v1",
        data=_encode(record),
    )


def name_revision(release: str, number: int) -> str:
    return f"sh.helm.release.v1.{release}.v{number}"


def _format_manifest(objects: Iterable[Any]) -> str:
    return "".join(f"---\n{serializer.encode(each).decode()}\n" for each in objects)


def _encode(record: dict[str, Any]) -> dict[str, bytes]:
    return {"release": b64encode(gzip.compress(msgspec.json.encode(record)))}


def build_ownership(release: str) -> dict[str, Any]:
    """Returns the metadata with which Helm accepts an existing object as a part of the release."""
    return {
        "labels": {"app.kubernetes.io/managed-by": "Helm"},
        "annotations": {"meta.helm.sh/release-name": release, "meta.helm.sh/release-namespace": _NAMESPACE},
    }


def is_owned_by(obj: Any, release: str) -> bool:
    return bool(build_ownership(release)["annotations"].items() <= obj.metadata.annotations.items())
