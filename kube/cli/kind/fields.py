"""The fields of a patched configuration, and what to do with those that are not honoured."""

import json
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from fnmatch import fnmatchcase
from typing import Any, Final

import click

from kube.apimachinery.config_files import ConfigFieldError, ConfigFile, ConfigurationError, Path
from kube.cli.errors import warn
from kube.cli.kind.config import UNSUPPORTED

_HARMLESS_FIELDS_BY_REASON: Final = frozendict({
    "all components share one log, which has warnings and errors": """*Args.v *Args.vmodule *Args.log-* *Args.logging-format
        *Configuration.logging.* containerd.debug.*""",
    "the store is in the cluster's process and in memory": "ClusterConfiguration.etcd.local.*",
    "the components run in one process, and only the API server has a port": """*Args.bind-address *Args.profiling
        *Args.leader-elect* *Args.kube-api-* *Manager.extraArgs.secure-port *.scheduler.extraArgs.secure-port
        *.kubeletExtraArgs.authorization-mode *.kubeletExtraArgs.authentication-token-webhook *.kubeletExtraArgs.read-only-port
        *.kubeletExtraArgs.rotate-* KubeletConfiguration.serverTLSBootstrap KubeletConfiguration.rotateCertificates
        KubeletConfiguration.readOnlyPort KubeletConfiguration.kubeAPI* *Configuration.*BindAddress containerd.metrics.*""",
    "the components keep their own periods and numbers of workers": """*Manager.extraArgs.concurrent-* *Manager.extraArgs.*sync-period
        *.kubeletExtraArgs.sync-frequency KubeletConfiguration.*Frequency KubeProxyConfiguration.*yncPeriod""",
    "nodes keep their own settings for cgroups, swap, images and logs": """KubeletConfiguration.cgroup* KubeletConfiguration.failSwapOn
        KubeletConfiguration.failCgroupV1 KubeletConfiguration.image*GC* KubeletConfiguration.containerLog* KubeletConfiguration.*ImagePulls
        KubeletConfiguration.registryPullQPS KubeletConfiguration.registryBurst *.kubeletExtraArgs.cgroup-* *.kubeletExtraArgs.fail-swap-on
        *.kubeletExtraArgs.image-gc-* *.kubeletExtraArgs.container-log-* *.kubeletExtraArgs.serialize-image-pulls""",
    "the kubelets keep their own timeouts and rate limits": """KubeletConfiguration.runtimeRequestTimeout
        KubeletConfiguration.streamingConnectionIdleTimeout KubeletConfiguration.eventRecordQPS KubeletConfiguration.eventBurst
        *.kubeletExtraArgs.runtime-request-timeout *.kubeletExtraArgs.streaming-connection-idle-timeout *.kubeletExtraArgs.event-*""",
    "real nodes keep their own eviction thresholds": "KubeletConfiguration.evictionHard.*fs.*",
    "Services work with nftables": "KubeProxyConfiguration.mode KubeProxyConfiguration.conntrack.* KubeProxyConfiguration.ipvs.*",
    "kubeadm does not run, and the control plane has no images": """*.imageRepository *.imageTag *.timeouts.* *.timeoutForControlPlane
        *.nodeRegistration.ignorePreflightErrors *.nodeRegistration.imagePull* *.nodeRegistration.criSocket
        ClusterConfiguration.clusterName *Manager.extraArgs.enable-hostpath-provisioner""",
    "the files in that directory are not read": "containerd.*.registry.config_path",
    "the nodes don't run containerd": """containerd.version containerd.*.enable_cdi containerd.*.snapshotter containerd.*.sandbox_image
        containerd.*.discard_unpacked_layers containerd.*.SystemdCgroup containerd.*.max_concurrent_downloads""",
})  # fmt: skip
"""Patterns of the fields whose absence does not change the meaning of a test."""


def flatten(tree: Any, name: str) -> Iterator[tuple[str, Any]]:
    """Yields the dotted name and the value of everything in nested mappings that is not itself a mapping."""
    if isinstance(tree, dict):
        for key, value in tree.items():
            yield from flatten(value, f"{name}.{key}")
    elif tree is not None:
        yield name, tree


def format_value(value: object) -> str:
    """Formats a value as in a flag. A tuple holds the values of a repeated flag."""
    if isinstance(value, tuple):
        return ",".join(map(format_value, value))
    return value if isinstance(value, str) else json.dumps(value, default=str)


def decode_value[T](form: type[T], value: object) -> T:
    """Checks a value against a type. Raises ConfigFileError, whose message is in the file's terms."""
    return ConfigFile({}).decode_subtree(value, (), form)


class Fields:
    """Values by dotted name, such as ``KubeletConfiguration.maxPods``. The translation takes those that it honours,
    and ``report_rest`` reports all others, so that none is ignored silently.
    """

    def __init__(self, values: Mapping[str, Any], origins: Mapping[str, Path]) -> None:
        unset = {name for name, value in values.items() if _is_unset_zero(name, value)}
        self._values = {name: value for name, value in values.items() if name not in unset}
        self.origins = {name: place for name, place in origins.items() if name not in unset}
        """The place in kind's file that set or removed each field. Fields with kind's defaults are absent."""
        self._taken = set[str]()

    def take[T](self, name: str, parse: Callable[[Any], T], default: T) -> T:
        """Returns the parsed value of a field. Raises FieldError if ``parse`` rejects it."""
        self._taken.add(name)
        with self.locate_errors(name):
            return parse(self._values[name]) if name in self._values else default

    def take_mapping[T](self, name: str, parse: Callable[[str], T]) -> dict[str, T]:
        """Returns a mapping whose values are parsed from their form in a flag. Raises FieldError."""
        found = dict[str, T]()
        for key in self.list_names(f"{name}."):
            self._taken.add(field := f"{name}.{key}")
            with self.locate_errors(field):
                found[key] = parse(format_value(self._values[field]))
        return found

    def list_names(self, prefix: str) -> list[str]:
        """Returns the rest of each name that starts with the prefix."""
        return [name.removeprefix(prefix) for name in self._values if name.startswith(prefix)]

    @contextmanager
    def locate_errors(self, name: str) -> Iterator[None]:
        """Turns an error about a field's value into a FieldError that points to the patch with that field."""
        try:
            yield
        except (ValueError, ConfigurationError, OSError, click.ClickException) as error:
            if isinstance(error, ConfigFieldError):
                raise
            why = error.format_message() if isinstance(error, click.ClickException) else error
            raise self.error(name, f"{name}: {why}") from None

    def error(self, name: str, why: str) -> ConfigFieldError:
        first, *rest = self.origins.get(name, ("kubeadmConfigPatches",))
        return ConfigFieldError(str(first), why, *rest)

    def report_rest(self) -> None:
        """Warns about the harmless fields that were not taken, and raises FieldError for any other."""
        for name in self.origins:
            if name not in self._taken:
                if not (why := find_harmless_reason(name)):
                    raise self.error(name, f"{name} {UNSUPPORTED}")
                warn([f"{name} has no effect: {why}"])


def _is_unset_zero(name: str, value: object) -> bool:
    """Go writes an unset field as its zero value. The exceptions are pointers, whose zero is a setting."""
    if name.startswith("KubeProxyConfiguration.") and not name.endswith(".localhostNodePorts"):
        return value in ("", "0s", 0) and ".featureGates." not in name
    return (
        name.startswith("KubeletConfiguration.") and value in ("", "0s") and not name.endswith(".resolvConf")
    )


def find_harmless_reason(name: str) -> str:
    for why, patterns in _HARMLESS_FIELDS_BY_REASON.items():
        if any(fnmatchcase(name, each) for each in patterns.split()):
            return why
    return ""
