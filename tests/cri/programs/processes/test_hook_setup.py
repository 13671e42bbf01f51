"""Which programs are known to load the hook, and what the user is told about the others."""

from types import SimpleNamespace

import pytest

from kube.cri.programs.processes import hook_setup


@pytest.mark.parametrize(
    ("command", "content", "is_python"),
    [
        ("python3.9 -u main.py -I", "", True),
        ("python.exe -uI main.py", "", False),
        ("Scripts/gunicorn.exe", "", True),
        ("redis.exe", "", False),
        ("celery -E", "#!/usr/bin/env python3\n", True),
        ("tool", "#!/usr/bin/python3 -Es\n", False),
        ("flask", "#!/bin/sh\n'''exec' '/my env/bin/python' \"$0\"\n", True),
        ("start.sh", "#!/bin/sh\npython main.py\n", False),
    ],
)
def test_python_is_recognized_by_its_name_or_a_scripts_first_line(tmp_path, command, content, is_python):
    name, *arguments = command.split()
    (tmp_path / "Scripts").mkdir()
    (tmp_path / name).write_text(content)
    assert hook_setup.is_python_command([str(tmp_path / name), *arguments]) == is_python


@pytest.mark.parametrize(
    ("platform", "remedy"), [("linux", "matters, use --runtime process"), ("darwin", "Linux VM")]
)
def test_the_remedy_for_other_programs_fits_the_platform(monkeypatch, platform, remedy):
    monkeypatch.setattr(hook_setup, "sys", SimpleNamespace(platform=platform))
    assert remedy in hook_setup.describe_unadapted("node")
