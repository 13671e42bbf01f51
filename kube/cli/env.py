"""``kube env``: a cluster's address and a token for HTTP clients.

Its requests are plain JSON, because importing the API's types would take longer than the command itself.
"""

import json
import os
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

import click
import msgspec

from kube.apimachinery import errors
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import Status
from kube.apimachinery.names import check_path_segment_name
from kube.base.private_files import make_redirected_output_private, write_owner_only_file
from kube.base.shell import format_export
from kube.cli.blocking_client import ShortCommandClient
from kube.cli.errors import CommandError, error_with_path
from kube.cli.flags.options import detect_shell, output_option
from kube.cli.target import add_cluster_selection_options, find_kube_up_kubeconfig
from kube.client.errors import ConfigNotFoundError, KubeconfigError
from kube.client.kubeconfig import kubeconfig as files

READ_SECONDS: Final = 20.0
_WRITE_SECONDS: Final = 60.0
_TOKEN_SECONDS: Final = 24 * 3600
_NAMESPACE: Final = "kube-system"
_RBAC: Final = "rbac.authorization.k8s.io"


@click.command()
@add_cluster_selection_options
@click.option(
    "--role",
    default="cluster-admin",
    show_default=True,
    help="The token's ClusterRole. Use view for read-only access.",
)
@click.option(
    "--shell",
    type=click.Choice(["sh", "powershell"]),
    help="The syntax of the commands. The default is sh, or powershell on Windows if SHELL is not set.",
)
@output_option
def env(name: str | None, kubeconfig: Path | None, role: str, shell: str | None, output: str) -> None:
    """Print a running cluster's address and a token as shell commands. For example, this watches all pods:

    \b
      eval "$(kube env)"
      curl -N --cacert "$KUBE_CA" -H "Authorization: Bearer $KUBE_TOKEN" \\
        "$KUBE_URL/api/v1/pods?watch=true"

    In PowerShell, run: kube env | Invoke-Expression

    The token is valid for one day. It belongs to the service account kube-system/kube-env-ROLE. The command
    creates that account, and binds it to the ClusterRole that --role names. Deleting the account revokes its
    tokens.
    """  # noqa: D301  # click needs the \b as a character
    path = find_kube_up_kubeconfig(kubeconfig, name).absolute()
    try:
        variables = _create_variables(path, role)
    except ConfigNotFoundError:
        raise CommandError(f"{path} does not exist; start a cluster first: kube up") from None
    except KubeconfigError as error:
        raise error_with_path(path, error) from None
    except ApiError as error:
        raise CommandError(error.message) from None
    make_redirected_output_private()
    if output == "json":
        click.echo(json.dumps(variables))
    else:
        for key, value in variables.items():
            # As text, the line would end in CRLF on Windows, and sh would add the CR to the value.
            click.echo(os.fsencode(format_export(key, value, shell or detect_shell())))


def _create_variables(path: Path, role: str) -> dict[str, str]:
    """Also writes the cluster's CA certificate beside the kubeconfig."""
    connection = files.load(path).checked_connection()
    if not connection.ca:
        raise CommandError("the kubeconfig has no certificate authority, which curl needs")
    if not role or check_path_segment_name(role):
        raise click.BadParameter(f"{role!r} is not the name of a ClusterRole", param_hint="--role")
    try:
        with ShortCommandClient(connection) as client:
            token = _create_token(client, role)
    except TimeoutError:
        raise CommandError(
            "the cluster does not respond, and can't create a token if its store has no quorum. "
            "`kubectl get componentstatuses` shows the store's members"
        ) from None
    ca = path.with_name(f"{path.name}.ca.crt")
    try:
        # an atomic write, because another process may be reading the file
        write_owner_only_file(ca, connection.ca)
    except OSError as error:
        raise CommandError(f"cannot write the CA certificate beside the kubeconfig: {error}") from None
    return {"KUBE_URL": connection.server, "KUBE_CA": str(ca), "KUBE_TOKEN": token, "KUBECONFIG": str(path)}


def _create_token(client: ShortCommandClient, role: str) -> str:
    _call(client, f"/apis/{_RBAC}/v1/clusterroles/{role}")  # binding a missing role would succeed
    name = f"kube-env-{role.replace(':', '.')}"
    accounts = f"/api/v1/namespaces/{_NAMESPACE}/serviceaccounts"
    with errors.ignoring_errors(errors.is_already_exists):
        _call(client, accounts, {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": name}})
    binding = {
        "apiVersion": f"{_RBAC}/v1",
        "kind": "ClusterRoleBinding",
        "metadata": {"name": name},
        "roleRef": {"apiGroup": _RBAC, "kind": "ClusterRole", "name": role},
        "subjects": [{"kind": "ServiceAccount", "name": name, "namespace": _NAMESPACE}],
    }
    with errors.ignoring_errors(errors.is_already_exists):
        _call(client, f"/apis/{_RBAC}/v1/clusterrolebindings", binding)
    request = {
        "apiVersion": "authentication.k8s.io/v1",
        "kind": "TokenRequest",
        "spec": {"expirationSeconds": _TOKEN_SECONDS},
    }
    return str(json.loads(_call(client, f"{accounts}/{name}/token", request))["status"]["token"])


def _call(client: ShortCommandClient, path: str, body: dict[str, Any] | None = None) -> bytes:
    """Sends a GET, or with ``body`` a POST. Raises ApiError or TimeoutError."""
    if body is None:
        method, data, timeout = "GET", b"", READ_SECONDS
    else:
        method, data, timeout = "POST", json.dumps(body).encode(), _WRITE_SECONDS
    code, response = client.send(method, path, body=data, timeout=timeout)
    if 200 <= code < 300:
        return response
    with suppress(msgspec.DecodeError):
        if (status := msgspec.json.decode(response, type=Status)).code:
            raise errors.from_status(status)
    text = response[:2048].decode(errors="replace").strip()
    raise errors.generic_server_response(code, method, server_message=text or "unknown")
