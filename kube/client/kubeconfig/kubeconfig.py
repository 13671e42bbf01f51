"""Loads and edits kubeconfig files, which hold API server addresses and credentials.

Modelled on client-go's ``tools/clientcmd``. The files in ``$KUBECONFIG`` are merged, and the first entry with
a given name wins. The fallbacks are ``~/.kube/config`` and then, inside a pod, the ServiceAccount. Relative
paths are resolved against the file's directory. Unknown fields are preserved when a file is written.
"""

import contextlib
import os
import ssl
from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import Any, Final, cast

import msgspec
from msgspec import Struct, field
from msgspec.structs import astuple

from kube.apimachinery import config_files
from kube.base.logging import get_logger
from kube.base.paths import expand_path
from kube.base.wire import pem
from kube.client.errors import (
    ConfigNotFoundError,
    ContextNotFoundError,
    InvalidKubeconfigEntryError,
    KubeconfigError,
)
from kube.client.kubeconfig import in_cluster
from kube.client.kubeconfig.connection import (
    ClusterEntry,
    Connection,
    ContextEntry,
    User,
    build_connection,
    decode_kubeconfig_entry,
)
from kube.client.kubeconfig.environment import CURRENT_POD, NO_ADDRESS
from kube.client.kubeconfig.writer import lock_kubeconfig, write_yaml
lazy from kube.client import documents

Entries = Mapping[str, Mapping[str, Any]]
Tree = dict[str, Any]

_PATH_FIELDS_BY_ENTRY_KIND: Final[Mapping[str, tuple[str, ...]]] = frozendict(
    {
        "cluster": ("certificate-authority",),
        "user": ("client-certificate", "client-key", "tokenFile"),
        "context": (),
    }
)
_ENTRY_TYPES: Final[Mapping[str, type[Struct]]] = frozendict(
    {
        "cluster": ClusterEntry,
        "user": User,
        "context": ContextEntry,
    }
)


class Kubeconfig(Struct, frozen=True, eq=False):  # noqa: PLW1641  # its dicts can't be hashed
    """The clusters, users and contexts of a kubeconfig, by name. Entries are kept as they appear in the file,
    except that loading makes paths absolute.
    """

    clusters: Entries = field(default_factory=dict)
    """The cluster entries, by name."""
    users: Entries = field(default_factory=dict)
    """The user entries, by name."""
    contexts: Entries = field(default_factory=dict)
    """The context entries, by name."""
    current_context: str = ""
    """The name of the context that is used by default."""
    files: tuple[Path, ...] = ()
    """The source files, used to add locations to error messages. They are ignored in comparisons."""

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Kubeconfig) and astuple(self)[:-1] == astuple(other)[:-1]

    def __ne__(self, other: object) -> bool:
        return not self == other

    def __repr__(self) -> str:
        return f"Kubeconfig(contexts={list(self.contexts)}, current_context={self.current_context!r})"

    def merged_with(self, other: Kubeconfig) -> Kubeconfig:
        """Returns the union with another kubeconfig. If both have an entry with the same name, the entry from
        ``self`` wins as a whole.
        """
        return Kubeconfig(
            {**other.clusters, **self.clusters},
            {**other.users, **self.users},
            {**other.contexts, **self.contexts},
            self.current_context or other.current_context,
            (*self.files, *other.files),
        )

    def connection(self, context: str | None = None) -> Connection:
        """Returns the connection for a context, by default the current one. Reads the files that it refers
        to. Raises KubeconfigError.

        A context without a user is anonymous.
        """
        if self.is_empty():
            raise ConfigNotFoundError("invalid configuration: no configuration has been provided")
        name = context or self.current_context
        if name not in self.contexts:
            there = f"; there are: {', '.join(self.contexts)}" if self.contexts else ""
            why = f"context was not found for specified context: {name}"
            if not name:
                why = "no context chosen: the kubeconfig has no current-context"
            raise ContextNotFoundError(
                _add_error_location(self.files, ("contexts" if context else "current-context",), why + there)
            )
        try:
            return self._build_connection(name)
        except KubeconfigError as error:
            at = error.at if isinstance(error, InvalidKubeconfigEntryError) else ()
            raise KubeconfigError(
                _add_error_location(self.files, at, f"invalid configuration: {error}"), error.path
            ) from None

    def checked_connection(self, context: str | None = None) -> Connection:
        """Like ``connection``, but also rejects unusable certificates and keys, reporting their line in the file."""
        made = self.connection(context)
        entry = self.contexts[context or self.current_context]
        load_key = partial(
            pem.load_cert_chain_from_pem, ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), made.client_certificate
        )
        for convert, data, kind, key in (
            (pem.normalize_certificates, made.ca, "cluster", "certificate-authority"),
            (pem.normalize_certificates, made.client_certificate, "user", "client-certificate"),
            (load_key, made.client_certificate and made.client_key, "user", "client-key"),
        ):
            try:
                if data and made.server.startswith("https:"):
                    convert(data)
            except pem.PEMError as error:
                given = (self.clusters if kind == "cluster" else self.users)[entry[kind]]
                at = (f"{kind}s", entry[kind], f"{key}-data" if given.get(f"{key}-data") else key)
                raise KubeconfigError(
                    _add_error_location(self.files, at, f"invalid {key}: {error}")
                ) from None
        return made

    def is_empty(self) -> bool:
        """Returns whether the kubeconfig has no cluster, user, context or current context."""
        return not (self.clusters or self.users or self.contexts or self.current_context)

    def _build_connection(self, name: str) -> Connection:
        chosen = decode_kubeconfig_entry(ContextEntry, self.contexts[name], f"context {name!r}")
        missing = {
            kind: f'{kind} "{wanted}" was not found for context "{name}"'
            for kind, wanted, there in (
                ("user", chosen.user, self.users),
                ("cluster", chosen.cluster, self.clusters),
            )
            if wanted and wanted not in there
        }
        if not chosen.cluster:
            missing["cluster"] = f'cluster was not specified for context "{name}"'
        if missing:
            raise InvalidKubeconfigEntryError(
                "; ".join(missing.values()), at=("contexts", name, next(iter(missing)))
            )
        cluster = decode_kubeconfig_entry(
            ClusterEntry, self.clusters[chosen.cluster], f"cluster {chosen.cluster!r}"
        )
        return build_connection(
            chosen,
            cluster,
            decode_kubeconfig_entry(User, self.users.get(chosen.user, {}), f"user {chosen.user!r}"),
        )

    def to_tree(self) -> Tree:
        """Returns the kubeconfig as a dict in the layout of the file."""
        return {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": _to_named_list(self.clusters, "cluster"),
            "users": _to_named_list(self.users, "user"),
            "contexts": _to_named_list(self.contexts, "context"),
            "current-context": self.current_context,
        }


def build_kubeconfig(
    name: str,
    server: str,
    *,
    ca: bytes,
    client_certificate: bytes = b"",
    client_key: bytes = b"",
    token: str = "",
    user: str = "",
    namespace: str = "",
    server_name: str = "",
) -> Kubeconfig:
    """Builds a kubeconfig with one cluster, one user (by default ``NAME-admin``) and the current context ``NAME``."""
    user = user or f"{name}-admin"
    credentials: Tree = {}
    if client_certificate:
        credentials["client-certificate-data"] = _encode_base64(client_certificate)
        credentials["client-key-data"] = _encode_base64(client_key)
    if token:
        credentials["token"] = token
    context = {"cluster": name, "user": user} | ({"namespace": namespace} if namespace else {})
    cluster = {"server": server, "certificate-authority-data": _encode_base64(ca)}
    if server_name:
        cluster["tls-server-name"] = server_name
    return Kubeconfig({name: cluster}, {user: credentials}, {name: context}, name)


def default_paths(environ: Mapping[str, str] | None = None) -> tuple[Path, ...]:
    """Returns the files in ``$KUBECONFIG``, or else ``~/.kube/config``."""
    environ = os.environ if environ is None else environ
    listed = environ.get("KUBECONFIG", "")
    if listed:
        return tuple(dict.fromkeys(Path(part) for part in listed.split(os.pathsep) if part))
    home = environ.get("HOME") or environ.get("USERPROFILE")
    return ((Path(home) if home else Path.home()) / ".kube" / "config",)


def load(
    path: str | os.PathLike[str] | None = None, *, environ: Mapping[str, str] | None = None
) -> Kubeconfig:
    """Loads the given file, or else the files from ``default_paths``. Outside a pod, at least one file
    must exist.

    In a pod without a kubeconfig, the only context is the pod's ServiceAccount. A coroutine that runs as a pod
    gets that pod's kubeconfig, and never the host's. Raises KubeconfigError.
    """
    if path is not None:
        return _load_file(expand_path(path))
    if environ is None and (pod := CURRENT_POD.get()) is not None:
        if not pod.variables:
            raise KubeconfigError(NO_ADDRESS)
        environ = pod.variables
    environ = os.environ if environ is None else environ
    paths = default_paths(environ)
    found: list[Kubeconfig] = []
    for candidate in paths:
        with contextlib.suppress(ConfigNotFoundError):
            found.append(_load_file(candidate))
    config = Kubeconfig()
    for each in found:
        config = config.merged_with(each)
    account = in_cluster.build_in_cluster_entries(environ) if config.is_empty() else None
    if account is not None:
        cluster, user, context = ({in_cluster.NAME: entry} for entry in account)
        return Kubeconfig(cluster, user, context, in_cluster.NAME)
    if not found:
        raise ConfigNotFoundError(f"Config not found: {', '.join(map(str, paths))}", paths[0])
    return config


def write(path: str | os.PathLike[str], config: Kubeconfig) -> None:
    """Writes the file atomically, readable only by its owner, and sets its current context. An existing file keeps
    its entries of other names. Raises KubeconfigError, also if it exists and is not a kubeconfig.
    """
    write_keeping_other_entries(expand_path(path), config)


def write_keeping_other_entries(
    path: Path, config: Kubeconfig, *, make_current: bool = True, in_place_if_full: bool = False
) -> bool:
    """Like ``write``, and returns whether the file has other entries.

    With ``in_place_if_full``, a file without those is overwritten if the disk has no space for a new one.
    """
    if has_other_entries(path, config):
        merge_into_kubeconfig_file(path, config, make_current=make_current)
        return True
    write_yaml(path, config.to_tree(), in_place_if_full=in_place_if_full)
    return False


def has_other_entries(path: Path, config: Kubeconfig) -> bool:
    """Raises KubeconfigError if the file is not a kubeconfig."""
    if not os.path.isfile(path):  # noqa: PTH113  # unlike pathlib, this never raises
        return False
    _, old = _read_kubeconfig_file(path, alone=True)
    sections = (old.clusters, config.clusters), (old.users, config.users), (old.contexts, config.contexts)
    return any(stored.keys() - written.keys() for stored, written in sections)


def merge_into_kubeconfig_file(
    path: str | os.PathLike[str], config: Kubeconfig, *, make_current: bool = True
) -> None:
    """Adds the entries to a file, replacing entries with the same names. The file is created if necessary.

    Raises KubeconfigError.
    """
    path = expand_path(path)
    with lock_kubeconfig(path):
        try:
            tree, _ = _read_kubeconfig_file(path, alone=True)  # an unreadable file is not overwritten
        except ConfigNotFoundError:
            tree = Kubeconfig().to_tree()
        for section, kind, entries in (
            ("clusters", "cluster", config.clusters),
            ("users", "user", config.users),
            ("contexts", "context", config.contexts),
        ):
            kept = [entry for entry in tree.get(section) or [] if entry.get("name") not in entries]
            tree[section] = kept + _to_named_list(entries, kind)
        if make_current or not tree.get("current-context"):
            tree["current-context"] = config.current_context or tree.get("current-context") or ""
        write_yaml(path, tree)


def remove_kubeconfig_entries(path: Path, *names: str) -> None:
    """Removes the clusters, users and contexts with these names from a file, if present. Raises KubeconfigError."""
    if not path.exists():
        return
    with lock_kubeconfig(path):
        tree, config = _read_kubeconfig_file(path, alone=True)
        if not {*config.clusters, *config.users, *config.contexts}.isdisjoint(names):
            for section in ("clusters", "users", "contexts"):
                tree[section] = [entry for entry in tree.get(section) or [] if entry["name"] not in names]
            if config.current_context in names:
                tree["current-context"] = ""
            write_yaml(path, tree)


# Reading


class _InvalidValueError(Exception):
    """An invalid kubeconfig value. The arguments are the message, followed by the keys and indexes of the
    value's path.
    """


def _load_file(path: Path) -> Kubeconfig:
    return _read_kubeconfig_file(path)[1]


def _parse_kubeconfig(tree: Tree, path: Path) -> Kubeconfig:
    for name, expected in (("kind", "Config"), ("apiVersion", "v1")):
        if (tree.get(name) or expected) != expected:
            raise _InvalidValueError(f"its {name} is {tree[name]!r}, not {expected!r}", name)
    current = tree.get("current-context") or ""
    if not isinstance(current, str):
        raise _InvalidValueError("current-context is not a string", "current-context")
    return Kubeconfig(
        _parse_section(tree, "clusters", "cluster", path),
        _parse_section(tree, "users", "user", path),
        _parse_section(tree, "contexts", "context", path),
        current,
        (path,),
    )


def _add_error_location(files: tuple[Path, ...], at: tuple[str, ...], why: str) -> str:
    """Prefixes the message ``why`` with the file, line and field of the kubeconfig entry ``at``."""
    if at:
        for path in files:
            with contextlib.suppress(
                KubeconfigError, OSError
            ):  # the file may have changed since it was loaded
                section, steps = _read_kubeconfig_file(path)[0].get(at[0]), cast("config_files.Path", at)
                if len(at) > 1:
                    indexes = [index for index, entry in enumerate(section or ()) if entry["name"] == at[1]]
                    section, steps = indexes, (at[0], *indexes, at[0].removesuffix("s"), at[2])
                if section:
                    return str(
                        config_files.build_error_at_field_path(_read_named_file(path), str(path), steps, why)
                    )
    return config_files.format_with_location(", ".join(map(str, files)), 0, "", why)


def _read_named_file(path: Path) -> bytes:
    """A pod's code can't open the host's kubeconfig, but this client reads it there only if it was told to."""
    with CURRENT_POD.set(None):
        return path.read_bytes()


def _read_kubeconfig_file(path: Path, *, alone: bool = False) -> tuple[Tree, Kubeconfig]:
    """Reads a kubeconfig file. Extra YAML documents in it, which kubectl ignores, cause a warning. With
    ``alone``, which is for a file that will be rewritten, they are an error, and so is YAML without a kubeconfig's fields.
    """
    try:
        data = _read_named_file(path)
    except FileNotFoundError:
        raise ConfigNotFoundError(f"Config not found: {path}", path) from None
    except OSError as error:
        raise KubeconfigError(f"error loading config file {path}: {error.strerror}", path) from error
    repeated: list[str] = []
    try:
        found = list(documents.parse_manifest_documents(data, repeated))
    except documents.DocumentError as error:
        raise _malformed_file_error(path, " ".join(str(error).split())) from None
    if len(found) > 1:
        why = f"line {found[1].line} begins a second document, but a kubeconfig has only one"
        if alone:
            raise _malformed_file_error(path, why)
        repeated.append(why)
    for complaint in repeated:
        get_logger(__name__).warning("kubeconfig is ambiguous", path=str(path), why=complaint)
    try:
        tree = msgspec.json.decode(found[0].json) if found else {}
    except msgspec.DecodeError as error:
        raise _malformed_file_error(path, str(error)) from None
    if not isinstance(tree, dict):
        raise _malformed_file_error(path, "its top level is not a mapping")
    if (
        alone
        and tree
        and tree.keys().isdisjoint(
            ("kind", "clusters", "users", "contexts", "current-context", "preferences")
        )
    ):
        raise _malformed_file_error(path, "it is not a kubeconfig")
    try:
        return tree, _parse_kubeconfig(tree, path)
    except _InvalidValueError as error:
        line = config_files.find_line(data, error.args[1:])
        raise _malformed_file_error(
            path, f"line {line}: {error.args[0]}" if line else error.args[0]
        ) from None


def _parse_section(tree: Tree, section: str, kind: str, path: Path) -> dict[str, Tree]:
    listed = tree.get(section) or []
    found: dict[str, Tree] = {}
    for index, entry in enumerate(listed if isinstance(listed, list) else [None]):
        if not isinstance(entry, dict) or entry.get("name") is None:
            raise _InvalidValueError(f"{section} is not a list of named entries", section, index)
        if not isinstance(entry["name"], str):
            raise _InvalidValueError(
                f"{section} has the name {entry['name']!r}: write it in quotes", section, index
            )
        name, content = entry["name"], entry.get(kind) or {}
        if not isinstance(content, dict):
            raise _InvalidValueError(f"{kind} {name!r} is not a mapping", section, index)
        if name in found:
            raise _InvalidValueError(f"{section} has {name!r} twice: remove or rename one", section, index)
        try:
            decode_kubeconfig_entry(_ENTRY_TYPES[kind], content, f"{kind} {name!r}")
        except KubeconfigError as error:
            steps = config_files.parse_path(str(error).partition("`$")[2].partition("`")[0])
            raise _InvalidValueError(str(error), section, index, kind, *steps) from None
        found[name] = _make_paths_absolute(content, kind, path.parent)
    return found


def _make_paths_absolute(entry: Tree, kind: str, folder: Path) -> Tree:
    base = os.path.abspath(folder)  # noqa: PTH100  # pathlib cannot normalize ".." without resolving symlinks

    def resolve_path(value: str) -> str:
        return os.path.normpath(os.path.join(base, value))  # noqa: PTH118  # pathlib would resolve symlinks

    entry = {
        **entry,
        **{name: resolve_path(entry[name]) for name in _PATH_FIELDS_BY_ENTRY_KIND[kind] if entry.get(name)},
    }
    plugin = entry.get("exec")
    if kind == "user" and plugin and {"/", os.sep} & set(plugin.get("command") or ""):
        entry["exec"] = {**plugin, "command": resolve_path(plugin["command"])}
    return entry


def _malformed_file_error(path: Path, why: str) -> KubeconfigError:
    return KubeconfigError(f"error loading config file {path}: {why}", path)


def _to_named_list(entries: Entries, kind: str) -> list[Tree]:
    return [{"name": name, kind: dict(entry)} for name, entry in entries.items()]


def _encode_base64(data: bytes) -> str:
    text: str = msgspec.to_builtins(data)
    return text
