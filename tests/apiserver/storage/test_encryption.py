"""Values encrypted in the store, in the formats of Kubernetes 1.36."""

import json
import sys
from base64 import b64encode

import pytest

from kube.api.resources import ObjectHandler
from kube.api.types.core_v1 import ConfigMap
from kube.apimachinery.config_files import ConfigurationError
from kube.apimachinery.serializer import DecodeError
from kube.apiserver.storage import encryption_configuration
from kube.apiserver.storage.codec import Codec
from kube.apiserver.storage.encryption import EncryptionKey, EncryptionTransformer
from kube.apiserver.storage.errors import CorruptObjectError
from kube.apiserver.storage.etcd3 import Etcd3Storage
from kube.apiserver.storage.lease_manager import LeaseManager
from kube.base.chance import SeededRandom
from tests.apiserver.updates import updated

KEY = b"/registry/secrets/default/a"
RANDOM = SeededRandom(1).token
OLD, NEW = EncryptionKey("aescbc", "old", b"o" * 32), EncryptionKey("aesgcm", "new", b"n" * 32)


@pytest.mark.parametrize("scheme", ["aescbc", "aesgcm", "secretbox"])
@pytest.mark.parametrize("text", [b"", b"x" * 16, b"some text" * 99], ids=len)
def test_the_first_key_encrypts(scheme: str, text: bytes) -> None:
    transformer = EncryptionTransformer(
        [EncryptionKey(scheme, "a", b"a" * 32), EncryptionKey("identity")], RANDOM
    )
    stored = transformer.to_storage(text, KEY)
    assert stored.startswith(f"k8s:enc:{scheme}:v1:a:".encode())
    assert text not in stored or not text
    assert transformer.from_storage(stored, KEY) == (text, True)
    assert transformer.from_storage(b"{}", KEY) == (b"{}", False)
    with pytest.raises(DecodeError):
        transformer.from_storage(stored[:-1], KEY)


def test_other_keys_only_decrypt() -> None:
    stored = EncryptionTransformer([OLD], RANDOM).to_storage(b"text", KEY)
    assert EncryptionTransformer([NEW, OLD], RANDOM).from_storage(stored, KEY) == (b"text", False)
    with pytest.raises(DecodeError, match="no matching prefix found"):
        EncryptionTransformer([NEW], RANDOM).from_storage(stored, KEY)
    with pytest.raises(DecodeError, match="no matching prefix found"):
        EncryptionTransformer([EncryptionKey("identity")], RANDOM).from_storage(stored, KEY)


def test_a_value_cannot_move_to_another_object() -> None:
    transformer = EncryptionTransformer([NEW], RANDOM)
    with pytest.raises(DecodeError, match="message authentication failed"):
        transformer.from_storage(transformer.to_storage(b"text", KEY), b"/registry/secrets/default/b")


def test_secretbox_is_that_of_nacl() -> None:
    """The vector of NaCl's own tests."""
    key = bytes.fromhex("1b27556473e985d462cd51197a9a46c76009549eac6474f206c4ee0844f68389")
    nonce = bytes.fromhex("69696ee955b62b73cd62bda875fc73d68219e0036b7a0b37")
    text = bytes.fromhex(
        "be075fc53c81f2d5cf141316ebeb0c7b5228c52a4c62cbd44b66849b64244ffce5ecbaaf33bd751a1ac728d45e6c61296cdc3c012335"
        "61f41db66cce314adb310e3be8250c46f06dceea3a7fa1348057e2f6556ad6b1318a024a838f21af1fde048977eb48f59ffd4924ca1c"
        "60902e52f0a089bc76897040e082f937763848645e0705"
    )
    box = EncryptionKey("secretbox", "a", key)
    stored = EncryptionTransformer([box], lambda _: nonce).to_storage(text, KEY)
    assert stored.startswith(box.prefix + nonce + bytes.fromhex("f3ffc7703f9400e52a7dfb4b3d3305d98e993b9f"))
    assert stored.hex().endswith("a43d14a6599b1f654cb45a74e355a5")


def test_a_value_that_release_0_2_encrypted_with_secretbox_opens() -> None:
    stored = b"k8s:enc:secretbox:v1:a:" + bytes.fromhex(
        "6465666768696a6b6c6d6e6f707172737475767778797a7b2c6fb27dea6696379bd233f6c07df3b2799bf2a054d2ecd392ae46f745e1d73a"
        "128859d78df02e69d5652dfa28b1ebfe994dd83a2b56ef85d72c6c407072ae16b6ffdc7c30bc1b3e4bb726609ce4e72924b6714fb541"
    )
    text, _ = EncryptionTransformer([EncryptionKey("secretbox", "a", bytes(range(32)))], RANDOM).from_storage(
        stored, KEY
    )
    assert text == b'{"kind":"Secret","apiVersion":"v1","data":{"password":"aHVudGVyMg=="}}'


def test_secretbox_without_its_package_says_what_to_install(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "nacl", None)
    with pytest.raises(ConfigurationError, match=r"providers\[0\].secretbox: .* install .*PyNaCl"):
        encryption_configuration.read(configuration((["secrets"], [keys("secretbox", "a")])))
    encryption_configuration.read(configuration((["secrets"], [keys("aesgcm", "a")])))


async def test_objects_are_encrypted_again_by_the_next_write(store, clock, key, config_map) -> None:
    def storage(*keys: EncryptionKey) -> Etcd3Storage:
        leases = LeaseManager(store, clock)
        return Etcd3Storage(
            store,
            b"/registry/configmaps/",
            Codec(ObjectHandler(ConfigMap)),
            leases,
            EncryptionTransformer(keys, RANDOM),
        )

    async def same(entry):
        return entry.object

    await storage(OLD).create(key("a"), config_map("a", text="hidden"))
    stored = (await store.range(key("a"))).kvs[0].value
    assert stored.startswith(OLD.prefix)
    assert b"hidden" not in stored
    rotated = storage(NEW, OLD)
    assert (await rotated.get(key("a"))).object.data == {"text": "hidden"}
    changed = await updated(rotated, key("a"), same)
    assert (await store.range(key("a"))).kvs[0].value.startswith(NEW.prefix)
    assert (await updated(rotated, key("a"), same)).revision == changed.revision
    with pytest.raises(CorruptObjectError, match="no matching prefix found"):
        await storage(OLD).get(key("a"))


def configuration(*rules: tuple[list[str], list[dict]]) -> bytes:
    resources = [{"resources": names, "providers": providers} for names, providers in rules]
    return json.dumps(
        {
            "apiVersion": "apiserver.config.k8s.io/v1",
            "kind": "EncryptionConfiguration",
            "resources": resources,
        }
    ).encode()


IDENTITY = {"identity": {}}


def keys(scheme: str, name: str, secret: bytes = b"x" * 32) -> dict:
    return {scheme: {"keys": [{"name": name, "secret": b64encode(secret).decode()}]}}


def test_each_resource_has_its_keys() -> None:
    rules = (
        (["secrets"], [keys("aescbc", "a")]),
        (["*.apps"], [keys("aesgcm", "b")]),
        (["*.*"], [keys("secretbox", "c")]),
    )
    encryption = encryption_configuration.read(configuration(*rules))
    resources = {("", "secrets"): "a", ("apps", "deployments"): "b", ("", "pods"): "c"}
    for (group, resource), name in resources.items():
        stored = encryption.transformer_for_resource(group, resource, RANDOM).to_storage(b"text", KEY)
        assert stored.split(b":")[4].decode() == name
    only = encryption_configuration.read(configuration((["secrets"], [keys("aescbc", "a")])))
    assert only.transformer_for_resource("", "pods", RANDOM).to_storage(b"text", KEY) == b"text"


@pytest.mark.parametrize(
    ("rules", "message"),
    [
        ([], "resources: Required value: at least one resources is required"),
        (
            [(["secrets"], [keys("aescbc", "a", b"x")])],
            (
                'resources[0].providers[0].aescbc.keys[0].secret: Invalid value: "REDACTED": secret is not of the expected '
                "length, got 1, expected one of [16 24 32]"
            ),
        ),
        (
            [(["Secrets"], [IDENTITY])],
            'resources[0].resources[0]: Invalid value: "Secrets": resource name should not contain capital letters',
        ),
        (
            [(["*."], [IDENTITY]), (["secrets"], [IDENTITY])],
            'resources[1].resources: resource "secrets" is masked by earlier rule "*."',
        ),
    ],
)
def test_an_invalid_configuration_gets_a_clear_message(rules: list, message: str) -> None:
    with pytest.raises(ConfigurationError) as error:
        encryption_configuration.read(configuration(*rules), "keys.json")
    assert str(error.value) == f"keys.json:1: {message}"
