"""Every way to pass rules takes the same programs, and what a rule needs is checked at the start."""

import json
import os
import sys
from importlib.machinery import PathFinder
from pathlib import Path

import pytest

from kube import Cluster, ImageRule
from kube.apimachinery.config_files import ConfigurationError
from kube.cri.programs.entry_points import get_python
from kube.cri.programs.preflight import check_rules
from kube.cri.programs.rule_syntax import parse_rule_shorthand, parse_rules
from kube.sdk.programs import bootstrap


@pytest.mark.parametrize(
    ("text", "fields"),
    [
        ("shop.main:app", {"app": "shop.main:app"}),
        ("src/main.py:create()", {"app": "src/main.py:create()"}),
        ("uvicorn main.py:app", {"command": "uvicorn main.py:app"}),
        ("localhost:80", {"address": "localhost:80"}),
        ("host-image-tool", {"command": "host-image-tool"}),
        ("host-image", {"host_image": True}),
        ("host-image main:app", {"host_image": True, "app": "main:app"}),
        ("host-image sleep 1", {"host_image": True, "command": "sleep 1"}),
        ("{app: 'a:b', environment: {A: 01}}", {"app": "a:b", "environment": {"A": "01"}}),
    ],
)
def test_the_flag_the_file_and_python_take_the_same_programs(text, fields):
    rule = ImageRule(image="web", **{"command": "", **fields})
    assert parse_rule_shorthand(f"web={text}") == rule
    assert parse_rules(f"web: {json.dumps(text)}".encode()) == (rule,)
    for programs in ({"web": text}, {"web": fields}, [f"web={text}"], [{"image": "web", **fields}]):
        assert Cluster(programs=programs).config.image_rules == (rule,)


def test_a_files_directories_are_relative_to_it_and_its_most_specific_image_wins(tmp_path):
    text = b"web: [a, 1]\nweb:2: {command: b, directory: src, venv: env}"
    new, old = parse_rules(text, str(tmp_path / "programs.yaml"))
    assert (new.directory, new.venv) == (str(tmp_path / "src"), str(tmp_path / "env"))
    assert (old.argv, old.directory) == (["a", "1"], "")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("{app: main}", "MODULE:NAME"),
        ("{app: 'a:b', command: c}", "only one"),
        ("{address: 'a:1', venv: c}", "starts no process"),
        ("{comand: c}", "comand"),
        ("sh -c 'a", "can't be parsed"),
        ("sh\xa0-c a", "no-break space"),
        ("{command: sh\xa0-c}", "no-break space"),
    ],
)
def test_a_wrong_rule_is_named_with_its_line(text, message):
    with pytest.raises(ValueError, match=rf"rules.yaml\D+2.*{message}"):
        parse_rules(f"a: b\nweb: {text}".encode(), "rules.yaml")


def test_the_shorthand_for_host_images_leaves_the_simulated_nodes_of_a_mixed_cluster_alone():
    (rule,) = Cluster(host_images=["web=sleep 1"]).config.image_rules
    assert (rule.host_image, rule.argv) == (True, ["sleep", "1"])
    assert not Cluster(host_images=["*"], nodes={"simulated": 9, "oci": 1}).config.image_rules


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"app": "absent:app"}, "there is no module absent in"),
        ({"app": "json.absent:app"}, "there is no module json.absent in"),
        ({"command": "a", "directory": "absent"}, "there is no directory"),
        ({"command": "a $(POD_PORT80)", "host_image": True}, "is not a port of the pod"),
        ({"command": "a", "venv": "."}, "is not a virtual environment"),
        ({"command": "absent", "host_image": True}, 'the program "absent" is not found'),
    ],
)
async def test_what_a_rule_lacks_fails_the_start(fields, message):
    with pytest.raises(ConfigurationError, match=f"the rule for web can't run: .*{message}"):
        await Cluster(programs={"web": fields}).start()


def test_a_missing_plain_command_is_a_warning_unless_the_check_is_strict(caplog):
    rules = [ImageRule(image="web", command="absent")]
    check_rules(rules)
    assert "absent" in caplog.text
    with pytest.raises(ConfigurationError):
        check_rules(rules, strict=True)


def test_a_packaged_application_is_not_started_again_for_a_module(monkeypatch):
    monkeypatch.setattr(sys, "executable", "")
    monkeypatch.setattr(sys, "frozen", True, raising=False)
    with pytest.raises(ConfigurationError, match="packaged application"):
        check_rules([ImageRule(image="web", app="json:loads")])


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"image": "", "command": "a"}, "needs an image"),
        ({"image": "host:///bin/date", "host_image": True}, "already names a program"),
        ({"run": print, "host_image": True}, "starts no process"),
        ({"address": "a:1", "directory": "a"}, "starts no process"),
    ],
)
def test_fields_that_contradict_each_other_are_refused(fields, message):
    with pytest.raises(ValueError, match=message):
        ImageRule(**{"image": "web", **fields})


@pytest.mark.parametrize("text", ["=a", "web= "])
def test_a_flag_needs_an_image_and_a_program(text):
    with pytest.raises(ValueError, match="a rule is IMAGE=COMMAND"):
        parse_rule_shorthand(text)


def test_a_rule_that_can_run_passes_the_check(tmp_path):
    (tmp_path / "main.py").touch()
    command = [sys.executable, "$(POD_PORT_80) $(POD_PORTS) $(SHARD_1)"]
    rules = (
        {"command": command},
        {"app": "main.py:app", "directory": tmp_path},
        {"host_image": True, "venv": tmp_path},
    )
    python = Path(get_python(ImageRule(image="web", **rules[-1])))
    python.parent.mkdir()
    python.touch()
    check_rules([ImageRule(image="web", **each) for each in rules], strict=True)


@pytest.mark.parametrize(
    ("tag", "message"),
    [(sys.implementation.cache_tag, "there is no module container"), ("other", "install kube-actors there")],
)
def test_an_application_gets_neither_the_scripts_neighbours_nor_packages_of_another_python(
    monkeypatch, tag, message
):
    monkeypatch.setattr(sys, "path", [str(Path(bootstrap.__file__).parent)])
    monkeypatch.setattr(sys, "argv", ["", "--check", "container"])
    monkeypatch.setattr(bootstrap, "find_spec", PathFinder.find_spec)
    monkeypatch.setenv(bootstrap.IMPORT_PATH_VARIABLE, tag)
    with pytest.raises(SystemExit, match=message):
        bootstrap.main()


@pytest.mark.parametrize("tag", [sys.implementation.cache_tag, "other"])
def test_a_python_that_has_kube_actors_keeps_its_import_path(monkeypatch, tag):
    before = sys.path
    monkeypatch.setattr(sys, "path", [*before])
    monkeypatch.setattr(sys, "argv", ["", "--check", __file__])
    monkeypatch.setenv(bootstrap.IMPORT_PATH_VARIABLE, os.pathsep.join((tag, *before)))
    bootstrap.main()
    assert sys.path == before


def test_a_rule_without_a_directory_needs_no_access_to_the_working_directory(monkeypatch):
    monkeypatch.setattr(Path, "is_dir", lambda path: path != Path() and os.path.isdir(path))  # noqa: PTH112  # it replaces that method
    check_rules([ImageRule(image="web", command=[sys.executable])], strict=True)


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"command": "a", "mounts": {"src": "/app"}}, "mounts of web takes absolute paths"),
        ({"command": "a", "mount_over": ["/"]}, "mountOver of web takes absolute paths"),
        ({"command": "a", "working_dir": "/app", "directory": "."}, "two working directories"),
        ({"command": "a", "interface": "wsgi"}, "has no app"),
        ({"address": "127.0.0.1:1", "working_dir": "/app"}, "can't have workingDir"),
    ],
)
def test_mounts_and_interfaces_that_cannot_work_are_refused(fields, message):
    with pytest.raises(ValueError, match=message):
        ImageRule(image="web", **fields)
