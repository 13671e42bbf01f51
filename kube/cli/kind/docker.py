"""The ``docker`` wrapper that ``kube kind --skip-docker-build`` installs.

It skips ``docker build`` for the images that have a rule.
"""

import json
import os
import shutil
import sys
from collections.abc import Sequence
from itertools import pairwise
from pathlib import Path

from kube.cri.programs.rule_syntax import parse_host_images
from kube.cri.programs.rules import find_image_rule


def find_docker() -> str | None:
    """Returns the first ``docker`` on the PATH that is not a ``kube kind`` wrapper."""
    folders = [each for each in os.get_exec_path() if Path(each).parent.parts[-2:] != ("kube-actors", "kind")]
    return shutil.which("docker", path=os.pathsep.join(folders))


def parse_build_tags(arguments: Sequence[str]) -> list[str]:
    """Returns the tags of a docker command that builds an image without pushing it, or [] for any other command."""
    command = arguments[1:] if arguments and arguments[0] in ("buildx", "image") else arguments
    words: list[str] = []
    for each in command:
        words += each.split("=", 1) if each.startswith("-") else [each]
    if words[:1] != ["build"] or not {"--push", "--output", "-o"}.isdisjoint(words):
        return []
    return [value for flag, value in pairwise(words) if flag in ("-t", "--tag")]


def main() -> None:
    # The first argument holds the rules' images as JSON.
    rules, arguments = parse_host_images(json.loads(sys.argv[1])), sys.argv[2:]
    tags = parse_build_tags(arguments)
    if tags and all(find_image_rule(rules, tag) for tag in tags):
        sys.stderr.write(f"Skipped the build of {', '.join(tags)}: this machine stands in for the image.\n")
    elif docker := find_docker():
        os.execv(docker, (docker, *arguments))  # noqa: S606  # runs the real docker that the user asked for
    else:
        sys.exit("docker is not installed, and kube kind only skips docker build -t IMAGE for a host image")


if __name__ == "__main__":
    main()
