"""Kubeconfig entries, and the connection settings that are built from them."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit, urlunsplit

import msgspec
from msgspec import Struct, field

from kube.base.outgoing import proxy
from kube.client.errors import InvalidKubeconfigEntryError, KubeconfigError

EXEC_EXTENSION: Final = "client.authentication.k8s.io/exec"
"""The name of the cluster extension that is passed to exec plugins."""


class ExecEnv(Struct, frozen=True):
    name: str
    value: str = ""


class ExecConfig(Struct, frozen=True, rename="camel"):
    """A program that prints credentials (``client.authentication.k8s.io``)."""

    command: str = ""
    api_version: str = ""
    args: tuple[str, ...] | None = ()
    env: tuple[ExecEnv, ...] | None = ()
    install_hint: str = ""
    provide_cluster_info: bool = False
    interactive_mode: str = "IfAvailable"


class NamedExtension(Struct, frozen=True):
    name: str = ""
    extension: Any = None


class ClusterEntry(Struct, frozen=True, rename="kebab"):
    server: str = ""
    certificate_authority: str = ""
    certificate_authority_data: bytes = b""
    insecure_skip_tls_verify: bool = False
    tls_server_name: str = ""
    proxy_url: str = ""
    disable_compression: bool = False
    extensions: tuple[NamedExtension, ...] | None = ()


class AuthProvider(Struct, frozen=True):
    name: str = ""
    config: Mapping[str, Any] | None = None

    @property
    def id_token(self) -> str:
        return str((self.config or {}).get("id-token") or "").strip()


class User(Struct, frozen=True, rename="kebab"):
    client_certificate: str = ""
    client_certificate_data: bytes = b""
    client_key: str = ""
    client_key_data: bytes = b""
    token: str = ""
    token_file: str = field(name="tokenFile", default="")
    username: str = ""
    password: str = ""
    impersonate: str = field(name="as", default="")
    as_uid: str = ""
    as_groups: tuple[str, ...] | None = ()
    as_user_extra: Mapping[str, tuple[str, ...]] | None = None
    auth_provider: AuthProvider | None = None
    exec: ExecConfig | None = None


class ContextEntry(Struct, frozen=True):
    cluster: str = ""
    user: str = ""
    namespace: str = ""


class Connection(Struct, frozen=True):
    """The settings for connecting to one API server as one user. Certificates and keys are PEM. ``repr``
    shows no secrets.
    """

    server: str
    """The URL of the API server."""
    namespace: str = "default"
    """The default namespace for requests."""
    ca: bytes = b""
    """The CA bundle as PEM. If it is empty, the system's trust store is used."""
    insecure: bool = False
    """Whether to skip the verification of the server's certificate."""
    tls_server_name: str = ""
    proxy_url: str = ""
    """If this is empty, the proxy comes from ``HTTPS_PROXY``, ``HTTP_PROXY`` and ``NO_PROXY``."""
    client_certificate: bytes = b""
    """The client certificate in PEM format, or empty."""
    client_key: bytes = b""
    """The client certificate's key in PEM format, or empty."""
    token: str = ""
    """The bearer token, or an empty string."""
    token_file: str = ""
    """A file with the bearer token, reloaded every minute. ``token`` is used instead only while the file is
    unreadable.
    """
    username: str = ""
    password: str = ""
    impersonate_user: str = ""
    impersonate_uid: str = ""
    impersonate_groups: tuple[str, ...] = ()
    impersonate_extra: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    exec: ExecConfig | None = None
    exec_cluster_config: Any = None
    """The data that the kubeconfig's cluster entry holds for the exec plugin, in its ``extensions``."""
    disable_compression: bool = False
    withholds_credentials: bool = False
    """Whether the kubeconfig has credentials that are not sent, because the server has no TLS."""
    has_oidc_token: bool = False
    """Whether ``token`` is the id-token of an ``auth-provider``, which only kubectl renews."""

    @property
    def has_credentials(self) -> bool:
        """Whether static credentials are set, in which case the ``exec`` plugin is not needed."""
        return bool(self.token or self.token_file or self.username or self.client_certificate)

    def __repr__(self) -> str:
        return f"Connection(server={self.server!r}, namespace={self.namespace!r})"


def decode_kubeconfig_entry[S: Struct](kind: type[S], entry: Mapping[str, Any], what: str) -> S:
    """Converts a kubeconfig entry to the given type. Raises KubeconfigError."""
    present = {
        name: "".join(value.split()) if name.endswith("-data") and isinstance(value, str) else value
        for name, value in entry.items()
        if value is not None
    }
    try:
        return msgspec.convert(present, kind)
    except msgspec.ValidationError as error:
        raise KubeconfigError(f"{what}: {error}{_suggest_fix(str(error), entry)}") from None


def _suggest_fix(problem: str, entry: Mapping[str, Any]) -> str:
    if problem.startswith("Expected `str`, got"):
        return ": write the value in quotes"
    if "base64" in problem and any("-----BEGIN" in str(value) for value in entry.values()):
        return ": it is the PEM text itself; name its file instead, or encode it with base64"
    return ""


def build_connection(context: ContextEntry, cluster: ClusterEntry, user: User) -> Connection:
    """Builds the connection, reading the files that the entries refer to. Raises a single InvalidKubeconfigEntryError that
    lists all problems and points to the first invalid field.
    """
    in_cluster, in_user = ("clusters", context.cluster), ("users", context.user)
    problems = {
        **{why: (*in_cluster, name) for name, why in _validate_cluster(context.cluster, cluster)},
        **{why: (*in_user, name) for name, why in _validate_user(context.user, user)},
    }
    if problems:
        raise InvalidKubeconfigEntryError("; ".join(problems), at=next(iter(problems.values())))
    with _add_field_path_to_errors(*in_cluster, "server"):
        server = normalize_server_url(cluster.server)
    withholds_credentials = not server.startswith("https:") and bool(
        user.token or user.token_file or user.username or user.exec or user.auth_provider
    )
    if not server.startswith("https:"):
        # As in client-go, credentials never travel in clear text, and no exec plugin is asked for any.
        user = User(
            impersonate=user.impersonate,
            as_uid=user.as_uid,
            as_groups=user.as_groups,
            as_user_extra=user.as_user_extra,
        )
    with _add_field_path_to_errors(*in_cluster, "proxy-url"):
        proxy_url = cluster.proxy_url and proxy.validate_proxy_url(cluster.proxy_url, "proxy-url")
    with _add_field_path_to_errors(*in_cluster, "certificate-authority"):
        ca = cluster.certificate_authority_data or _read_referenced_file(
            cluster.certificate_authority, "certificate-authority", context.cluster
        )
    with _add_field_path_to_errors(*in_user, "client-certificate"):
        certificate = user.client_certificate_data or _read_referenced_file(
            user.client_certificate, "client-cert", context.user
        )
    with _add_field_path_to_errors(*in_user, "client-key"):
        key = user.client_key_data or _read_referenced_file(user.client_key, "client-key", context.user)
    extensions = {each.name: each.extension for each in cluster.extensions or ()}
    id_token = user.auth_provider.id_token if user.auth_provider and not user.token else ""
    return Connection(
        server=server,
        namespace=context.namespace or "default",
        ca=ca,
        insecure=cluster.insecure_skip_tls_verify,
        tls_server_name=cluster.tls_server_name,
        proxy_url=proxy_url,
        client_certificate=certificate,
        client_key=key,
        token=id_token or user.token.strip(),
        token_file=user.token_file,
        username=user.username,
        password=user.password,
        impersonate_user=user.impersonate,
        impersonate_uid=user.as_uid,
        impersonate_groups=user.as_groups or (),
        impersonate_extra=user.as_user_extra or {},
        exec=user.exec,
        exec_cluster_config=extensions.get(EXEC_EXTENSION),
        disable_compression=cluster.disable_compression,
        withholds_credentials=withholds_credentials,
        has_oidc_token=bool(id_token),
    )


@contextmanager
def _add_field_path_to_errors(*place: str) -> Iterator[None]:
    try:
        yield
    except KubeconfigError as error:
        raise InvalidKubeconfigEntryError(str(error), error.path, at=place) from None
    except proxy.ProxyError as error:
        raise InvalidKubeconfigEntryError(str(error), None, at=place) from None


def normalize_server_url(server: str) -> str:
    """Normalizes a server URL as client-go does. The scheme defaults to HTTP, and the query, fragment and
    trailing slashes are removed.

    Raises KubeconfigError.
    """
    server = server.strip()
    try:
        parts = urlsplit(server if "://" in server else f"http://{server}")
        usable = parts.scheme in ("http", "https") and parts.hostname and parts.port != 0
    except ValueError:
        usable = False
    if not usable:
        raise KubeconfigError(f"the server {server!r} is not a URL: write https://HOST:PORT")
    return urlunsplit((parts.scheme, parts.netloc, parts.path.rstrip("/"), "", ""))


def _validate_cluster(name: str, cluster: ClusterEntry) -> Iterator[tuple[str, str]]:
    """Yields a (field name, error message) pair for each invalid field of the cluster entry."""
    if not cluster.server:
        yield "server", f'no server found for cluster "{name}"'
    if cluster.insecure_skip_tls_verify and (
        cluster.certificate_authority or cluster.certificate_authority_data
    ):
        yield (
            "insecure-skip-tls-verify",
            f'cluster "{name}": specifying a root certificates file with the insecure flag is not allowed',
        )


def _validate_user(name: str, user: User) -> Iterator[tuple[str, str]]:
    if (provider := user.auth_provider) is not None:
        if provider.name != "oidc":
            yield (
                "auth-provider",
                f'user "{name}": the auth-provider {provider.name} is not supported, use exec',
            )
        elif len((user.token or provider.id_token).split()) != 1:
            yield "auth-provider", f'user "{name}" has no valid id-token: run any kubectl command to get one'
    if (user.client_certificate or user.client_certificate_data) and not (
        user.client_key or user.client_key_data
    ):
        yield (
            "client-key",
            f"client-key-data or client-key must be specified for {name} to use the clientCert authentication method.",
        )
    if len(user.token.split()) > 1:
        yield "token", f"the token of {name} has spaces or line breaks in it"
    methods = [
        method
        for method, used in (("token", user.token), ("basicAuth", user.username or user.password))
        if used
    ]
    if len(methods) > 1:
        yield (
            "username",
            f"more than one authentication method found for {name}; found [{' '.join(methods)}], only one is allowed",
        )
    if (user.as_uid or user.as_groups or user.as_user_extra) and not user.impersonate:
        yield "as", f"requesting uid, groups or user-extra for {name} without impersonating a user"
    if user.exec is not None:
        for field_name, value in (("command", user.exec.command), ("apiVersion", user.exec.api_version)):
            if not value:
                yield "exec", f"{field_name} must be specified for {name} to use exec authentication plugin"


def _read_referenced_file(path: str, what: str, owner: str) -> bytes:
    if not path:
        return b""
    try:
        return Path(path).read_bytes()
    except OSError as error:
        raise KubeconfigError(
            f"unable to read {what} {path} for {owner} due to {error.strerror}", Path(path)
        ) from error
