"""A pod or a rule that will not run as it is written gets a warning with the remedy."""

import sys

import pytest

from kube import ImageRule
from kube.api.types.core_v1 import Container
from kube.cri.programs.preflight import check_rules
from kube.kubelet.programs.unsupported import describe_appended_command


@pytest.mark.parametrize(
    ("rule", "host_image", "command", "args", "warns"),
    [
        ("gunicorn shop:app", False, "", "python manage.py migrate", True),
        ("gunicorn shop:app", True, "python manage.py migrate", "", False),
        ("gunicorn shop:app", True, "", "python manage.py migrate", True),
        ("gunicorn shop:app", False, "", "--workers 2", False),
        ("./entrypoint.sh", True, "", "python manage.py migrate", False),
    ],
)
def test_a_command_in_the_pods_args_is_named(rule, host_image, command, args, warns):
    container = Container(name="main", command=tuple(command.split()), args=tuple(args.split()))
    text = describe_appended_command(container, ImageRule(image="web", command=rule, host_image=host_image))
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
