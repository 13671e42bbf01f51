"""``kube controller-manager``: runs only the controllers, against any API server."""

from collections.abc import Sequence
from contextlib import AsyncExitStack
from functools import partial
from pathlib import Path
from typing import Any

import click

from kube.actors.controller_accounts import (
    NAMESPACE,
    ServiceAccountTransport,
    controllers_without_role_binding,
    is_controller_manager,
)
from kube.actors.controller_manager import ControllerManager
from kube.actors.elected import controller_subset_name
from kube.actors.node.external_nodes import ExternalNodes
from kube.actors.runtime.system import ActorSystem
from kube.api.resources import ResourceTable
from kube.apimachinery.errors import ApiError
from kube.apiserver.authentication.jwt import SigningKey
from kube.apiserver.authentication.legacy_tokens import sign_legacy_token
from kube.apiserver.pki import CertificateAuthority, KeyPair
from kube.base.chance import SeededRandom
from kube.base.wire import pem
from kube.cli.components.component import Say, add_component_cli_options, load_connection, run_component
from kube.cli.components.election import with_leader_election
from kube.cli.errors import CommandError, warn
from kube.cli.flags.leader_election import (
    add_leader_election_options,
    build_election_config,
    make_lease_options_decorator,
)
from kube.cli.flags.options import controllers_option
from kube.cli.flags.serving import make_serving_options_decorator
from kube.client.http.transport import HTTPTransport
from kube.client.interface import Transport
from kube.client.typed import TypedClient
from kube.controllers.initializers import ControllerSettings, controller_factories
from kube.controllers.names import TRUST_BUNDLE_PUBLISHER, select_enabled_controllers


@click.command()
@add_component_cli_options
@add_leader_election_options
@make_lease_options_decorator("kube-controller-manager")
@make_serving_options_decorator(10257)
@controllers_option
@click.option(
    "--root-ca-file",
    type=click.Path(path_type=Path, dir_okay=False, exists=True),
    help="The certificate authority to publish in every namespace; by default the one in the kubeconfig.",
)
@click.option(
    "--service-account-private-key-file",
    "token_key",
    type=click.Path(path_type=Path, dir_okay=False, exists=True),
    help="The API server's private key for service account tokens, PEM. It signs the tokens in Secrets.",
)
@click.option(
    "--cluster-signing-cert-file",
    "ca_file",
    type=click.Path(path_type=Path, dir_okay=False, exists=True),
    help="The certificate authority, PEM, that signs approved CertificateSigningRequests.",
)
@click.option(
    "--cluster-signing-key-file",
    "ca_key",
    type=click.Path(path_type=Path, dir_okay=False, exists=True),
    help="Its private key, PEM.",
)
def controller_manager(  # noqa: PLR0917  # click passes the options as keyword arguments
    kubeconfig: Path | None,
    log_level: str,
    controllers: tuple[str, ...],
    root_ca_file: Path | None,
    token_key: Path | None,
    ca_file: Path | None,
    ca_key: Path | None,
    lease_name: str | None,
    lease_namespace: str,
    **leader_election: Any,
) -> None:
    """Run a standalone controller manager against an API server."""
    root_ca = _load_root_ca(kubeconfig, root_ca_file)
    machines = ExternalNodes()
    settings = ControllerSettings(
        root_ca=root_ca,
        sign_token=_load_token_signer(token_key),
        sign_certificate=_load_certificate_signer(ca_file, ca_key),
        machines=machines,
    )
    table = controller_factories(settings)

    names = select_enabled_controllers(table, controllers)
    build_election_config(**leader_election)  # validate the flags before connecting

    async def start(system: ActorSystem, transport: HTTPTransport, stack: AsyncExitStack, say: Say) -> None:
        stack.push_async_callback(machines.aclose)
        chosen, own_part = names, controller_subset_name(names, table)
        if (permitted := await _find_permitted_controllers(TypedClient(transport), names)) is not None:
            # Use the default Lease name, because system:kube-controller-manager may update no other Lease.
            chosen, own_part = permitted, ""
            transport = ServiceAccountTransport(transport, system.clock, system.metrics)
            stack.push_async_callback(transport.aclose)

        def create_manager(own: Transport, resources: ResourceTable) -> ControllerManager:
            has_bundles = ("certificates.k8s.io", "v1", "clustertrustbundles") in resources
            usable = [name for name in chosen if has_bundles or name != TRUST_BUNDLE_PUBLISHER]
            return ControllerManager(own, table, controllers=usable, resources=resources)

        run = with_leader_election(
            "controller-manager", create_manager, lease_name, lease_namespace, own_part, **leader_election
        )
        await run(system, transport, stack, say)

    run_component("controller manager", kubeconfig, log_level, start)


async def _find_permitted_controllers(client: TypedClient, names: Sequence[str]) -> tuple[str, ...] | None:
    """Returns the controllers in ``names`` whose service accounts have a role binding. Raises CommandError.

    Returns None if the controllers don't use service accounts.
    """
    try:
        # Only the user system:kube-controller-manager runs the controllers under their service accounts.
        if not await is_controller_manager(client):
            return None
        unbound = await controllers_without_role_binding(client, names)
    except ApiError as error:
        raise CommandError(f"cannot determine the controllers' permissions: {error.message}") from None
    if unbound:
        listed = ", ".join(f"{name} ({account})" for name, account in unbound.items())
        warn(
            [
                f"these controllers do not run, because their service accounts in {NAMESPACE} have no role: {listed}"
            ]
        )
    return tuple(name for name in names if name not in unbound)


def _load_root_ca(kubeconfig: Path | None, file: Path | None) -> str:
    """Returns the root CA as PEM, or "" if neither the file nor the kubeconfig provides one. Raises CommandError."""
    try:
        data = load_connection(kubeconfig)[0].ca if file is None else file.read_bytes()
        return pem.normalize_certificates(data).decode() if data else ""
    except (OSError, pem.PEMError) as error:
        raise CommandError(f"--root-ca-file {file or kubeconfig}: {error}") from None


def _load_token_signer(file: Path | None) -> Any:
    """Returns the signing function for ``ControllerSettings.sign_token``, or None. Raises CommandError."""
    if file is None:
        return None
    try:
        return partial(sign_legacy_token, SigningKey(pem.normalize_private_key(file.read_bytes())))
    except (OSError, ValueError) as error:
        raise CommandError(f"--service-account-private-key-file {file}: {error}") from None


def _load_certificate_signer(certificate: Path | None, key: Path | None) -> Any:
    """Returns the signing function for ``ControllerSettings.sign_certificate``, or None. Raises CommandError
    or click.UsageError.
    """
    if certificate is None and key is None:
        return None
    if certificate is None or key is None:
        raise click.UsageError(
            "--cluster-signing-cert-file and --cluster-signing-key-file must be given together"
        )
    try:
        private = pem.normalize_private_key(key.read_bytes())
    except (OSError, ValueError) as error:
        raise CommandError(f"--cluster-signing-key-file {key}: {error}") from None
    try:
        pair = KeyPair(pem.normalize_certificates(certificate.read_bytes()), private)
        return CertificateAuthority(pair, SeededRandom.system()).sign
    except (OSError, ValueError) as error:
        raise CommandError(f"--cluster-signing-cert-file {certificate}: {error}") from None
