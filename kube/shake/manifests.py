"""Reads and installs a project's manifests. Kustomize directories and Helm charts are rendered with the
user's own kubectl and helm.
"""

from collections.abc import Sequence
from copy import deepcopy
from functools import partial
from typing import Any, cast

from kube.api.types.core_v1 import Namespace
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.pki import CertificateAuthority
from kube.base.chance import SeededRandom
from kube.base.clock import SystemClock
from kube.cluster.cluster import Cluster
from kube.cri.programs.rules import image_name_variants
from kube.cri.wildcard import matches_wildcard
from kube.sdk import manifest_reader, sources
from kube.sdk.client import Client
from kube.sdk.lenient_apply import LenientApplyClient
from kube.shake.core import installation
from kube.shake.core.installation import Json, OperatorDeployment
from kube.shake.settings import ShakeSettings, ShakeSetupError


def read_manifests(source: Any) -> list[sources.ManifestItem]:
    """Returns objects that the caller may modify. Raises ShakeSetupError."""
    try:
        items = manifest_reader.read_manifests(
            source, release="shake", helm_options=("--no-hooks", "--api-versions=cert-manager.io/v1")
        )
    except (ApiError, OSError) as error:
        raise ShakeSetupError(f"the set-up has failed: {error}") from None
    return [each._replace(tree=deepcopy(dict(each.tree))) for each in items]


def to_dicts(items: Sequence[sources.ManifestItem]) -> list[Json]:
    return [cast("Json", each.tree) for each in items]


async def apply_setup_manifests(
    cluster: Cluster, settings: ShakeSettings, notes: list[str]
) -> OperatorDeployment | None:
    """Applies the setup manifests. Returns the operator's container from the manifests, if any, which a host
    process replaces. Raises ShakeSetupError on failure.
    """
    items = read_manifests(settings.setup or ())
    objects, image = to_dicts(items), settings.image
    missing = installation.missing_add_ons(objects)
    left_out = {each["kind"] for each in objects if installation.get_api_group(each) in missing}
    if left_out := left_out - {"Certificate", "Issuer", "ClusterIssuer"}:
        notes.append(f"Not installed, because the set-up has no CRD for them: {', '.join(sorted(left_out))}.")
    items = [each for each in items if installation.get_api_group(cast("Json", each.tree)) not in missing]
    try:
        secrets, problems = installation.emulate_cert_manager(objects, _issue_certificate)
        deployed = (
            installation.prepare_operator_deployment(
                objects,
                image,
                partial(_image_matches, image),
                installation.OPERATOR_NODE * settings.has_real_nodes,
            )
            if image
            else None
        )
        # ``problems`` lists missing CAs. They matter only if an operator pod is deployed to serve the
        # webhooks.
        if problems and deployed:
            raise ShakeSetupError(f"the set-up has failed: {problems[0]}")
        await _create_missing_namespaces(cluster.client, objects, notes)
        # Apply webhook configurations last. The operator is not running yet, so calls to its webhooks would
        # fail and block the other objects, including its own pod.
        late = [each for each in items if deployed and each.tree["kind"] in installation.WEBHOOKS]
        for stage in ([*secrets, *(each for each in items if each not in late)], late):
            if stage:
                await LenientApplyClient(cluster.client, is_first_apply=True).apply(cast("Any", stage))
                await cluster.settled(settings.quiet, timeout=settings.timeout)
            if deployed:
                await cluster.client.wait_for(
                    deployed.workload,
                    lambda found: found.status.ready_replicas,
                    namespace=deployed.namespace,
                    timeout=settings.timeout,
                )
    except (ApiError, OSError, ValueError) as error:  # includes TimeoutError, a subclass of OSError
        raise ShakeSetupError(f"the set-up has failed: {error}") from None
    return deployed


async def _create_missing_namespaces(client: Client, objects: Sequence[Json], notes: list[str]) -> None:
    """Creates the namespaces that the objects use but don't define. Many projects create theirs in a separate
    step of ``make deploy``.
    """
    existing = {each.metadata.name for each in (await client.list(Namespace)).items}
    if missing := sorted(installation.undeclared_namespaces(objects) - existing):
        for name in missing:
            await client.create(Namespace(metadata=ObjectMeta(name=name)))
        notes.append(f"These namespaces were created, because the set-up uses them: {', '.join(missing)}.")


def _image_matches(pattern: str, image: str) -> bool:
    return any(matches_wildcard(pattern, name) for name in image_name_variants(image))


def _issue_certificate(hosts: Sequence[str]) -> dict[str, bytes]:
    now = SystemClock().now()
    ca = CertificateAuthority.create(SeededRandom.system(), "kube shake")
    pair = ca.issue_server_cert(now, hosts)
    return {"tls.crt": pair.certificate, "tls.key": pair.key, "ca.crt": ca.certificate}
