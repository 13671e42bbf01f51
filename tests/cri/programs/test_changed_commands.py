"""A pod or a rule that will not run as it is written gets a warning with the remedy."""

import sys

import pytest

from kube import Cluster, ImageRule
from kube.api.types.core_v1 import Container
from kube.cri.programs.preflight import check_rules
from kube.kubelet.programs.unsupported import describe_changed_command
from tests.cri.programs.workloads import build_pod


@pytest.mark.parametrize(
    ("rule", "host_image", "command", "args", "warns"),
    [
        ("gunicorn shop:app", False, "python manage.py migrate", "", True),
        ("python main.py", False, "python migrate.py", "", True),
        ("server", False, "./migrate.sh", "", True),
        ("bin/manager", False, "/manager --leader-elect", "", False),
        ("gunicorn shop:app", True, "python manage.py migrate", "", False),
        ("gunicorn shop:app", True, "", "python manage.py migrate", True),
        ("gunicorn shop:app", False, "", "--workers 2", False),
        ("./entrypoint.sh", True, "", "python manage.py migrate", False),
    ],
)
def test_a_rule_that_displaces_the_pods_command_is_named(rule, host_image, command, args, warns):
    container = Container(name="main", command=tuple(command.split()), args=tuple(args.split()))
    text = describe_changed_command(container, ImageRule(image="web", command=rule, host_image=host_image))
    assert bool(text) == warns
    assert ("hostImage: true" in text) == (warns and not host_image)


@pytest.mark.parametrize(
    ("arguments", "warns"),
    [
        ("a && b", True),
        ("a >log", True),
        ("--port=$PORT", True),
        ("--port=$(PORT)", False),
        ("-c $RUN", False),
    ],
)
def test_shell_syntax_in_a_rule_gets_a_warning(arguments, warns, caplog):
    check_rules([ImageRule(image="web", command=[sys.executable, *arguments.split()])])
    assert ("without a shell" in caplog.text) == warns


async def test_replicas_that_succeed_without_their_command_get_one_warning_in_the_log(caplog):
    pods = [build_pod(name, command=["migrate"], spec={"restartPolicy": "Never"}) for name in "ab"]
    async with Cluster(programs={"web": [sys.executable, "-V"]}, manifests=pods) as cluster:
        for pod in pods:
            await cluster.client.wait_for(pod, "Succeeded")
    assert caplog.text.count("hostImage: true") == 1
