"""The ``kube-apiserver`` replacement of ``kube envtest``. It translates upstream's flags to ``Cluster`` arguments."""

import gc
import os
from pathlib import Path
from typing import Any, Final

import click

from kube.base.version import KUBERNETES_VERSIONS, minor_version
from kube.cli.envtest import other_flags, pflag
from kube.cli.flags.access_options import add_access_options
from kube.cli.flags.kubernetes_version import kubernetes_version_option
from kube.cli.flags.leader_election import DURATION
from kube.cli.flags.text import HOST, split_comma_list
lazy from kube.base import logging
lazy from kube.cli.envtest import process, settings
lazy from kube.cli.runner import run

_FILE: Final = click.Path(path_type=Path, dir_okay=False, exists=True)
_FLAGS: Final[dict[str, dict[str, Any]]] = {
    "bind-address": {"default": "127.0.0.1", "type": HOST, "help": "The address to serve the API at."},
    "secure-port": {"default": 6443, "type": click.IntRange(1, 65535), "help": "Its port."},
    "cert-dir": {"type": click.Path(path_type=Path, file_okay=False), "help": "The directory with apiserver.crt and apiserver.key. They are generated if they are missing."},
    "tls-cert-file": {"type": _FILE, "help": "The server's certificate, in place of that in --cert-dir."},
    "tls-private-key-file": {"type": _FILE, "help": "Its key."},
    "etcd-servers": {"default": "", "help": "The etcd of kube envtest, which keeps the objects for the next start."},
    "etcd-prefix": {"default": "/registry", "help": "Each prefix has its own objects. Clients of etcd see only those of /registry."},
    "encryption-provider-config": {"type": _FILE, "help": "An EncryptionConfiguration."},
    "tracing-config-file": {"type": _FILE, "help": "A TracingConfiguration."},
    "service-cluster-ip-range": {"default": "10.0.0.0/24", "help": "The addresses of Services: one range, or one of each IP family."},
    "service-node-port-range": {"default": "30000-32767", "help": "The node ports of Services."},
    "enable-admission-plugins": {"default": "", "help": "Plugins besides the default ones."},
    "disable-admission-plugins": {"default": "", "help": "Default plugins to leave out."},
    "runtime-config": {"default": "", "help": "API versions to serve or not: GROUP/VERSION=true or false."},
    "feature-gates": {"default": "", "help": "NAME=true or NAME=false."},
    "emulated-version": {"default": "", "help": "The version of the API, in place of the one chosen with kube envtest."},
    "enable-priority-and-fairness": {"default": True, "type": bool, "help": "If false, requests beyond the next two limits get 429 immediately."},
    "max-requests-inflight": {"default": 400, "help": "The limit of concurrent reads."},
    "max-mutating-requests-inflight": {"default": 200, "help": "The limit of concurrent writes."},
    "http2-max-streams-per-connection": {"default": 0, "help": "The limit of concurrent requests on one HTTP/2 connection, or 0 for 1,000."},
    "request-timeout": {"default": "1m", "type": DURATION, "help": "The time limit of a request."},
    "min-request-timeout": {"default": 1800, "help": "The minimum duration in seconds of a watch without timeoutSeconds."},
    "event-ttl": {"default": "1h", "type": DURATION, "help": "How long Events are kept."},
    "strict-transport-security-directives": {"default": "", "help": "The directives of the header Strict-Transport-Security: max-age=SECONDS, includeSubDomains, preload."},
    "service-account-jwks-uri": {"default": "", "help": "The HTTPS URL of the public keys in the OpenID discovery document.  [default: on this server]"},
    "requestheader-client-ca-file": {"type": _FILE, "help": "The CAs of proxies that may name users in headers."},
    "requestheader-allowed-names": {"default": "", "help": "The common names of these proxies.  [default: any]"},
    "requestheader-username-headers": {"default": "", "help": "The headers with the user's name."},
    "requestheader-uid-headers": {"default": "", "help": "The headers with the user's UID."},
    "requestheader-group-headers": {"default": "", "help": "The headers with the user's groups."},
    "requestheader-extra-headers-prefix": {"default": "", "help": "The prefixes of headers with the user's extra fields."},
    "proxy-client-cert-file": {"type": _FILE, "help": "The certificate that extension servers see."},
    "proxy-client-key-file": {"type": _FILE, "help": "Its key."},
}  # fmt: skip
_LIST_FLAG_SUFFIXES: Final = (
    "-admission-plugins", "-allowed-names", "-directives", "-headers", "-headers-prefix", "api-audiences", "authorization-mode",
    "cors-allowed-origins", "emulated-version", "etcd-servers", "feature-gates", "oidc-signing-algs", "runtime-config",
)  # fmt: skip
"""A flag whose name ends in one of these strings takes a list. envtest repeats such a flag for each value."""


class _PflagCommand(click.Command):
    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Translates the arguments from the syntax of Go's pflag to that of click. Also checks the values of
        kube-apiserver flags that this server does not implement.
        """
        own = {each.opts[-1][2:]: each for each in self.get_params(ctx) if isinstance(each, click.Option)}
        switches = {name: other_flags.is_boolean_flag(name) for name in other_flags.FLAGS}
        switches |= {name: each.type.name == "boolean" for name, each in own.items()}
        given = dict[str, list[str]]()
        for name, value in pflag.iter_flag_names_and_values(args, switches):
            given.setdefault(name, []).append(value)
        if "help" in given:
            return super().parse_args(ctx, ["--help"])
        rewritten = list[str]()
        for name, values in given.items():
            if name not in own:
                other_flags.check_unsupported_flag(name, values[-1])
            elif name == "service-account-issuer":
                rewritten += [f"--{name}={values[0]}", *(f"--other-issuer={each}" for each in values[1:])]
            else:
                rewritten += [f"--{name}={each}" for each in _normalize_flag_values(name, own[name], values)]
        return super().parse_args(ctx, rewritten)


def _normalize_flag_values(name: str, option: click.Option, values: list[str]) -> list[str]:
    if option.multiple:
        return values
    if name.endswith(_LIST_FLAG_SUFFIXES):
        items = [
            item for each in values for item in pflag.convert_flag_value(name, each, pflag.parse_string_list)
        ]
        # Strip the optional component prefix, as in kube:Gate=true.
        if name in ("feature-gates", "emulated-version"):
            items = [item.strip().removeprefix("kube:").removeprefix("kube=") for item in items]
        # Remove duplicates, except where the last value wins: A=true,A=false,A=true must stay true.
        values = [",".join(items if name in ("feature-gates", "runtime-config") else dict.fromkeys(items))]
    if option.type.name == "boolean":
        return [str(pflag.convert_flag_value(name, values[-1], pflag.parse_bool))]
    if option.type.name.startswith("integer"):
        return [str(pflag.convert_flag_value(name, values[-1], pflag.parse_int))]
    # Go treats an empty flag value as unset.
    return values[-1:] if values[-1] or option.type is DURATION else []


def _add_kube_apiserver_flags(function: Any) -> Any:
    for name, attributes in reversed(_FLAGS.items()):
        function = click.option(f"--{name}", **attributes)(function)
    return function


@click.command(cls=_PflagCommand)
@click.option("--nodes", default=0, hidden=True)
@click.option("--assume-success", default=False, type=bool, hidden=True)
@click.option("--controllers", default="", hidden=True)
@click.option("--other-issuer", "other_issuers", multiple=True, hidden=True)
@kubernetes_version_option
@_add_kube_apiserver_flags
@click.option("-v", "--v", default=0, help="The log has warnings at 0, information from 1, and all from 4.")
@click.option("--version", type=bool, help="Print the version of Kubernetes and exit.")
@add_access_options
def apiserver(**flags: Any) -> None:
    """The API server of kube-actors with the flags of kube-apiserver, for envtest.

    Other upstream flags are either ignored with a warning or rejected.
    """
    for each in split_comma_list(flags["emulated_version"]):
        flags["kubernetes_version"] = pflag.convert_flag_value("emulated-version", each, minor_version)
    if flags["version"]:
        click.echo(f"Kubernetes v{flags['kubernetes_version'] or KUBERNETES_VERSIONS[-1]}.0")
        return
    gc.disable()  # startup creates little garbage, and the running cluster re-enables GC
    os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
    # envtest runs --help before each start, so import the cluster late to keep that fast.
    logging.configure(level="DEBUG" if flags["v"] >= 4 else "INFO" if flags["v"] >= 1 else "WARNING")
    run(
        process.serve_with_etcd(
            settings.settings_from_flags(flags), flags["etcd_servers"], flags["etcd_prefix"]
        )
    )


if __name__ == "__main__":
    apiserver(prog_name="kube-apiserver")
