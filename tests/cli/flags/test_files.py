"""Each kind of file that a flag takes is read in the forms in which people save it, and its mistakes are located."""

from collections.abc import Callable
from pathlib import Path
from textwrap import dedent
from typing import Any

import click
import pytest

from kube.apiserver.pki import CertificateAuthority, generate_token_signing_key
from kube.base.chance import SeededRandom
from kube.cli import image
from kube.cli.components import controller_manager
from kube.cli.flags import access
from kube.cli.flags.programs import load_image_rules
from kube.cli.flags.scheduler_config import read_scheduler_config
from kube.cli.flags.tracing import load_tracing_options
from kube.cli.simulate.command import simulate
from kube.cli.up import command as up
from kube.scenarios.inputs.files import load_scenario

AUTHORITY = CertificateAuthority.create(SeededRandom(1)).pair
KEY = generate_token_signing_key(SeededRandom(1)).decode()
SCHEDULER = "apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\nprofiles:\n"
KUBECONFIG = """clusters:
- {name: a, cluster: {server: "https://127.0.0.1:1"}}
users: [{name: a, user: {token: t}}]
contexts: [{name: a, context: {cluster: a, user: a}}]
current-context: a
"""
KINDS: dict[str, tuple[Callable[[Path], Any], str, tuple[str, str], str]] = {
    "programs": (lambda path: load_image_rules((), path), "- image: a\n  command: b\n", ("command", "comand"), ":2: [0].comand: there is no such field"),
    "simulation": (up._load_simulation, "nodes:\n- name: a\n  count: 2\n", ("  count", "\tcount"), "line 3 is indented with a tab"),
    "scheduler": (lambda path: read_scheduler_config(path).written, f"{SCHEDULER}- schedulerName: a\n", ("Name: a", "Name: [a]"), ":4: profiles[0].schedulerName: a string is expected"),
    "tracing": (lambda path: load_tracing_options(path, None), "apiVersion: apiserver.config.k8s.io/v1\nkind: TracingConfiguration\nendpoint: http://a\n", ("http://a", "a: b"), "write the value in quotes"),
    "kubeconfig": (access.load_webhook_target, KUBECONFIG, ("token: t", "token: [t]"), ": line 3: user 'a'"),
    "context": (access.load_webhook_target, KUBECONFIG, ("current-context: a", "current-context: b"), ":5: current-context: context was not found"),
    "command": (lambda path: load_image_rules((), path), "- image: a\n  command: b c\n", ("b c", "b\xa0c"), ":2: [0].command: it has a no-break space"),
    "registries": (lambda path: image._load_credentials(path, "a.org/b"), '{"auths": {\n"a.org": {"auth": "dTpw"}}}\n', ("dTpw", "ü:p"), ":2: auths.a.org.auth: base64 of USER:PASSWORD"),
    "signing key": (lambda path: access._load_signing_key(path).public.key_id, KEY, ("KEY-----\n", "KEY-----\n>"), ": line 2: '>' is not a base64 character"),
    "other keys": (lambda path: access._load_public_keys(path)[0].key_id, KEY, ("BEGIN ", "BEGIN ENCRYPTED "), "does not contain any valid"),
    "authority": (lambda path: access._load_ca_bundle("--oidc-ca-file", path), AUTHORITY.certificate.decode(), ("-----END", ""), "the block in line 1 has no line -----END"),
    "signer": (lambda path: controller_manager._load_certificate_signer(path, path).__self__.pair, (AUTHORITY.certificate + AUTHORITY.key).decode(), ("PRIVATE", "ENCRYPTED PRIVATE"), "the private key is encrypted"),
}  # fmt: skip


@pytest.mark.parametrize(("read", "text", "change", "message"), KINDS.values(), ids=KINDS)
def test_each_kind_of_file_is_read_in_any_encoding_and_errors_name_it(
    read: Callable[[Path], Any], text: str, change: tuple[str, str], message: str, tmp_path: Path
) -> None:
    path = tmp_path / "file"
    path.write_bytes(text.encode())
    expected = read(path)
    for encoding, end in (("utf-8-sig", "\r\n"), ("utf-16", "\r\n"), ("utf-16-le", "\n\n"), ("utf-32", "\r")):
        path.write_bytes(text.replace("\n", end).encode(encoding))
        assert read(path) == expected
    path.write_bytes(text.replace(*change).replace("\n", "\r\n").encode("utf-16"))
    with pytest.raises(click.ClickException) as error:
        read(path)
    assert str(path) in error.value.message
    assert message in error.value.message


def test_numbers_in_the_rules_for_programs_are_taken_as_written(tmp_path: Path) -> None:
    path = tmp_path / "programs.yaml"
    path.write_text("- image: a\n  command: [sleep, 10]\n  environment: {A: 80, B: 1.10, C: 0755, D: no}\n")
    (rule,) = load_image_rules((), path)
    assert rule.argv == ["sleep", "10"]
    assert rule.environment == {"A": "80", "B": "1.10", "C": "0755", "D": "no"}


def test_the_scenario_in_the_help_is_valid(tmp_path: Path) -> None:
    path = tmp_path / "scenario.yaml"
    path.write_text(dedent(str(simulate.help).partition("\b")[2]))
    assert load_scenario(path).scenario.failures


def test_a_misspelt_plugin_gets_a_warning(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    path = tmp_path / "scheduler.yaml"
    path.write_text(
        f"{SCHEDULER}- pluginConfig: [{{name: NodeAfinity}}]\n  plugins: {{score: {{disabled: [{{name: ImageLocal}}]}}}}\n"
    )
    read_scheduler_config(path)
    assert capsys.readouterr().err.splitlines() == [
        f"Warning: {path}:{line}: profiles[0].{field}[0].name: there is no plugin {given}, so this has no effect: did you mean {meant}?"
        for line, field, given, meant in (
            (4, "pluginConfig", "NodeAfinity", "NodeAffinity"),
            (5, "plugins.score.disabled", "ImageLocal", "ImageLocality"),
        )
    ]
