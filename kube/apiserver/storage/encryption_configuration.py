"""Reads and validates an EncryptionConfiguration: which resources are encrypted, and with which keys.

The behavior follows k8s.io/apiserver/pkg/server/options/encryptionconfig and pkg/apis/apiserver/validation.
"""

import binascii
from base64 import b64decode
from collections.abc import Iterator
from importlib.util import find_spec
from typing import Any, Final

from msgspec import Struct

from kube.apimachinery import field
from kube.apimachinery.config_files import ConfigFile
from kube.apimachinery.field import FieldError, Path
from kube.apiserver.storage.encryption import EncryptionKey, EncryptionTransformer, Random
from kube.base.extras import build_pip_install_command

_VERSION: Final = "apiserver.config.k8s.io/v1"
_KIND: Final = "EncryptionConfiguration"
_KEY_LENGTHS_BY_PROVIDER: Final = frozendict(
    {"aescbc": (16, 24, 32), "aesgcm": (16, 24, 32), "secretbox": (32,)}
)
_PROVIDERS: Final = ("aesgcm", "aescbc", "secretbox", "identity", "kms")
_RESOURCES_WITHOUT_REST_API: Final = ("apiserveripinfo", "serviceipallocations", "servicenodeportallocations")


class _NamedSecret(Struct):
    name: str = ""
    secret: str = ""


class _ProviderKeys(Struct):
    keys: tuple[_NamedSecret, ...] = ()


class _EncryptionProviderConfig(Struct):
    aesgcm: _ProviderKeys | None = None
    aescbc: _ProviderKeys | None = None
    secretbox: _ProviderKeys | None = None
    identity: dict[str, Any] | None = None
    kms: dict[str, Any] | None = None

    def configured_provider_types(self) -> tuple[str, ...]:
        return tuple(name for name in _PROVIDERS if getattr(self, name) is not None)


class _ResourceConfiguration(Struct):
    resources: tuple[str, ...] = ()
    providers: tuple[_EncryptionProviderConfig, ...] = ()


class _EncryptionConfiguration(Struct, rename="camel"):
    api_version: str = ""
    kind: str = ""
    resources: tuple[_ResourceConfiguration, ...] = ()


class EncryptionKeysByResource:
    """The encryption keys for each resource pattern, such as `secrets`, `deployments.apps`, `*.apps`, `*.` or `*.*`."""

    def __init__(self, keys: dict[str, tuple[EncryptionKey, ...]]) -> None:
        self._keys = keys

    def transformer_for_resource(self, group: str, resource: str, random: Random) -> EncryptionTransformer:
        """Returns the transformer for a resource's values. `group` is the API group in which they are stored."""
        names = (f"{resource}.{group}".rstrip("."), f"*.{group}", "*.*")
        keys = next(
            (found for name in names if (found := self._keys.get(name))), (EncryptionKey("identity"),)
        )
        return EncryptionTransformer(keys, random)


def read(data: bytes, source: str = "") -> EncryptionKeysByResource:
    """Reads the configuration from a YAML or JSON file. Raises ConfigurationError."""
    file = ConfigFile(data, source, lenient=True)
    found = file.decode_versioned_config(_EncryptionConfiguration, _KIND, (_VERSION,))
    file.raise_for_errors(_validate_configuration(found))
    keys: dict[str, tuple[EncryptionKey, ...]] = {}
    for index, rule in enumerate(found.resources):
        own = tuple(key for provider in rule.providers for key in _decode_keys(provider))
        for resource in rule.resources:
            name = resource.removesuffix(".") if resource != "*." else resource
            group = name.partition(".")[2]
            if masking := next((each for each in (f"*.{group}", "*.*") if each in keys), None):
                why = f'resource "{resource}" is masked by earlier rule "{masking}"'
                raise file.error_at(("resources", index, "resources"), why)
            keys[name] = keys.get(name, ()) + own
    return EncryptionKeysByResource(keys)


def _decode_keys(provider: _EncryptionProviderConfig) -> Iterator[EncryptionKey]:
    (kind,) = provider.configured_provider_types()
    if kind == "identity":
        yield EncryptionKey(kind)
        return
    for key in getattr(provider, kind).keys:
        yield EncryptionKey(kind, key.name, b64decode(key.secret))


def _validate_configuration(configuration: _EncryptionConfiguration) -> Iterator[FieldError]:
    root = Path("resources")
    if not configuration.resources:
        yield field.required(root, "at least one resources is required")
    for index, rule in enumerate(configuration.resources):
        names, providers = root.index(index).child("resources"), root.index(index).child("providers")
        if not rule.resources:
            yield field.required(names, f"at least one {names} is required")
        yield from _validate_no_overlap(rule.resources, names)
        for position, name in enumerate(rule.resources):
            if wrong := _validate_resource_name(name):
                yield field.invalid(names.index(position), name, wrong)
        if not rule.providers:
            yield field.required(providers, f"at least one {providers} is required")
        for position, provider in enumerate(rule.providers):
            yield from _validate_provider(provider, providers.index(position))


def _validate_no_overlap(resources: tuple[str, ...], path: Path) -> Iterator[FieldError]:
    if len(resources) != len(set(resources)):
        yield field.invalid(path, resources, "the same resource cannot be specified multiple times")
    groups = [name.partition(".")[2] for name in set(resources)]
    if len(groups) > 1 and any(
        name == "*.*" or (name.startswith("*.") and groups.count(name[2:]) > 1) for name in resources
    ):
        why = "using overlapping resources such as 'secrets' and '*.' in the same resource list is not allowed as they will be masked"
        yield field.invalid(path, resources, why)


def _validate_resource_name(name: str) -> str:
    resource, _, group = name.partition(".")
    if name != name.lower():
        return "resource name should not contain capital letters"
    if name == "*":
        return "use '*.' to encrypt all the resources from core API group or *.* to encrypt all resources"
    if name in _RESOURCES_WITHOUT_REST_API:
        return "resources which do not have REST API/s cannot be encrypted"
    if group == "events.k8s.io":
        return "'*.events.k8s.io' objects are stored using the 'events' API group in etcd. Use 'events' instead in the config file"
    if group == "extensions":
        return "'extensions' group has been removed and cannot be used for encryption"
    if group == "*" and resource != "*":
        return "encrypting the same resource across groups is not supported"
    return ""


def _validate_provider(provider: _EncryptionProviderConfig, path: Path) -> Iterator[FieldError]:
    kinds = provider.configured_provider_types()
    if not kinds:
        why = "provider does not contain any of the expected providers: KMS, AESGCM, AESCBC, Secretbox, Identity"
        yield field.invalid(path, field.OMITTED, why)
    elif len(kinds) > 1:
        why = (
            "more than one provider specified in a single element, should split into different list elements"
        )
        yield field.invalid(path, field.OMITTED, why)
    elif kinds[0] == "kms":
        yield field.forbidden(path.child("kms"), "this server has no KMS provider")
    elif kinds[0] == "secretbox" and find_spec("nacl") is None:
        why = f"this provider needs a package: {build_pip_install_command('PyNaCl')}"
        yield field.forbidden(path.child("secretbox"), why)
    elif kinds[0] != "identity":
        yield from _validate_keys(
            getattr(provider, kinds[0]).keys, path.child(kinds[0], "keys"), _KEY_LENGTHS_BY_PROVIDER[kinds[0]]
        )


def _validate_keys(
    keys: tuple[_NamedSecret, ...], path: Path, lengths: tuple[int, ...]
) -> Iterator[FieldError]:
    """Validates a provider's keys. The error messages never include the secrets."""
    if not keys:
        yield field.required(path, "at least one keys is required")
    for index, key in enumerate(keys):
        at = path.index(index)
        if not key.name:
            yield field.required(at.child("name"), "name is a mandatory field for a key")
        if not key.secret:
            yield field.required(at.child("secret"), "secret is a mandatory field for a key")
            continue
        try:
            length = len(b64decode(key.secret, validate=True))
        except binascii.Error:
            yield field.invalid(at.child("secret"), "REDACTED", "secrets must be base64 encoded")
            continue
        if length not in lengths:
            expected = " ".join(map(str, lengths))
            why = f"secret is not of the expected length, got {length}, expected one of [{expected}]"
            yield field.invalid(at.child("secret"), "REDACTED", why)
