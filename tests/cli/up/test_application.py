"""The manifests of ``kube up -f``."""

from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from kube.api.types.core_v1 import Service
from kube.cli.errors import CommandError
from kube.cli.flags.programs import load_image_rules
from kube.cli.main import kube
from kube.cli.up.application import describe_application
from kube.cli.up.sources import read_manifests
from kube.cluster.config import ClusterConfig
from kube.sdk.sources import read_objects
from tests.cluster.harness import build_namespaced, create_api
from tests.cri.programs.workloads import build_pod, build_service, idle


def test_services_come_first_and_what_is_left_out_gets_a_warning(tmp_path, capsys):
    (tmp_path / "more").mkdir()
    for name, kind in (("a", "Pod"), ("b", "Service"), ("more/c", "Secret")):
        (tmp_path / f"{name}.yaml").write_text(
            f"apiVersion: v1\nkind: {kind}\nmetadata:\n  name: old\n  name: new"
        )
    items = read_manifests([tmp_path], recursive=False)
    assert [(each.type[1], each.tree["metadata"]["name"]) for each in items] == [
        ("Service", "new"),
        ("Pod", "new"),
    ]
    warnings = capsys.readouterr().err
    assert ("--recursive" in warnings, warnings.count("last value is used")) == (True, 2)


def test_a_missing_file_is_named(tmp_path):
    with pytest.raises(CommandError, match="absent"):
        read_manifests([tmp_path / "absent"], recursive=True)


def test_other_files_and_empty_directories_are_ignored_without_a_warning(tmp_path, capsys):
    folder = tmp_path / "app"
    (folder / "old.yaml").mkdir(parents=True)
    (folder / "README.md").write_text("notes")
    (folder / "a.yaml").write_text("{apiVersion: v1, kind: Secret, metadata: {name: a}}")
    assert (
        len(read_manifests([folder], recursive=False)) == len(read_manifests([tmp_path], recursive=True)) == 1
    )
    assert not capsys.readouterr().err


def test_recursive_needs_manifests(tmp_path):
    done = CliRunner().invoke(kube, ["up", "--recursive", "--from", __file__, "--data-dir", str(tmp_path)])
    assert "--recursive needs --filename" in done.output


def test_a_program_must_exist_only_if_manifests_need_it_at_once():
    assert len(load_image_rules(("web=not-built-yet",), None)) == 1
    with pytest.raises(CommandError, match="can't run"):
        load_image_rules(("web=not-built-yet",), None, strict=True)


@pytest.mark.parametrize(
    ("settings", "facts"),
    [
        ({}, {"imagesWithoutRule": ["db", "web"]}),
        ({"programs": {"web": idle}}, {"imagesWithoutRule": ["db"], "services": {"web:80": "local:80"}}),
        ({"runtime": "process"}, {"services": {"web:80": "local:80"}}),
    ],
)
async def test_only_the_tcp_ports_of_the_manifests_get_addresses_and_only_if_pods_run(settings, facts):
    async def address(_name, port):
        return "local", port

    ports = [{"port": 80, "protocol": "TCP"}, {"port": 53, "protocol": "UDP"}]
    services = {"web": "", "other": "", "alias": "example.com"}
    _, reader = create_api(
        *(
            build_namespaced(Service, name, spec={"ports": ports, "externalName": to})
            for name, to in services.items()
        )
    )
    pod = build_pod("other", spec={"initContainers": [{"image": "db"}, {}, None]})
    items = list(read_objects([build_service(), build_service("alias"), pod]))
    cluster = SimpleNamespace(config=ClusterConfig(**settings), reader=reader, address=address)
    assert await describe_application(cluster, items) == facts
