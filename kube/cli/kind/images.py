"""``kind load``: adds images to the image store that the nodes of this machine share."""

import asyncio
import subprocess
from collections.abc import Sequence
from pathlib import Path
from tempfile import TemporaryDirectory

import click

from kube.cli.errors import CommandError, warn
from kube.cli.kind.docker import find_docker
from kube.cluster.names import Facts
from kube.cri.interface import RuntimeServiceError
from kube.cri.programs.rule_syntax import parse_host_images
from kube.cri.programs.rules import find_image_rule
lazy from kube.cri.images.store import ImageStore


def load_docker_image(facts: Facts, image: str) -> None:
    """Copies an image from Docker to the nodes' image store. Raises CommandError."""
    if find_image_rule(parse_host_images(facts["hostImages"]), image):
        click.echo(f'Image: "{image}" is not loaded, because this machine stands in for it.', err=True)
        return
    remedy = f"let this machine stand in for it with: kube kind --host-image '{image}'"
    if facts["runtime"] == "simulated":
        warn([f"{image} is not loaded, because simulated nodes run no images. To run its code, {remedy}"])
        return
    if facts["runtime"] == "process":
        raise CommandError(f"the runtime process can't load {image}: choose the runtime oci, or {remedy}")
    if (docker := find_docker()) is None:
        raise CommandError(
            f"docker is not installed, so {image} can't be loaded: use kind load image-archive, or {remedy}"
        )
    click.echo(f'Image: "{image}" loading...', err=True)
    with TemporaryDirectory(prefix="images-tar") as folder:
        archive = Path(folder, "images.tar")
        command = (docker, "save", "-o", archive, image)
        done = subprocess.run(command, capture_output=True, errors="replace", check=False)  # noqa: S603  # runs the user's docker
        if done.returncode:
            raise CommandError(f'image: "{image}" not present locally: {done.stderr.strip()}')
        load_archives(facts, (archive,))


def load_archives(facts: Facts, archives: Sequence[Path]) -> None:
    """Imports image archives into the nodes' image store. Raises CommandError."""
    if facts["runtime"] != "oci":
        warn(
            f"{each} is not loaded, because the runtime {facts['runtime']} uses no image files"
            for each in archives
        )
        return
    for archive in archives:
        try:
            asyncio.run(ImageStore(Path(facts["imageDir"])).import_archive(archive, ""))
        except RuntimeServiceError as error:
            raise CommandError(f"failed to load image: {error}") from None
