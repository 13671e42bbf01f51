"""``kube image``: manages the images of the real nodes on this machine."""

import asyncio
import shutil
from collections.abc import Awaitable, Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from tempfile import TemporaryFile
from typing import IO, Any, Final

import click
import msgspec
from rich.console import Console
from rich.progress import BarColumn, DownloadColumn, TextColumn
from rich.progress import Progress as Bars

from kube.api.helpers.images import parse_image_name
from kube.base.table import format_table
from kube.cli.errors import CommandError, warn
from kube.cli.flags.directory import DATA_DIRECTORY
from kube.cli.flags.options import (
    IMAGE_DIR_ENV_VAR,
    IMAGE_DIRECTORY,
    add_image_registry_options,
    output_option,
)
from kube.cri.images.credential_helpers import query_credential_helper
from kube.cri.images.keyring import KeyringError, credentials_from_config_file, find_credential_helper
from kube.cri.interface import AuthConfig, Image, ImageSpec, RuntimeServiceError
from kube.cri.registries import RegistrySettings
lazy from kube.cri.images.installation import LayerProgress, Watcher
lazy from kube.cri.images.store import ImageStore

_COLUMNS: Final = ("image", "tag", "image id", "size")

image_directory_option: Final = click.option(
    "--image-dir",
    "folder",
    type=DATA_DIRECTORY,
    default=IMAGE_DIRECTORY,
    envvar=IMAGE_DIR_ENV_VAR,
    show_default=True,
    show_envvar=True,
    help="The directory with the images. Nodes on this machine share it.",
)


@click.group()
def image() -> None:
    """Pull, list, remove and import container images. This machine's real nodes use them."""


@image.command()
@click.argument("names", metavar="IMAGE...", nargs=-1, required=True)
@click.option(
    "--authfile",
    type=click.Path(path_type=Path, exists=True, dir_okay=False),
    help="A config.json with credentials, as docker login writes it. If the file names credential helpers, "
    "they are used too.",
)
@add_image_registry_options
@image_directory_option
def pull(
    names: tuple[str, ...],
    authfile: Path | None,
    plain_http: tuple[str, ...],
    registry_mirrors: dict[str, list[str]],
    folder: Path,
) -> None:
    """Pull images from their registries. Layers that are already here are not fetched again."""

    async def run(store: ImageStore) -> None:
        for name in names:
            credentials = _load_credentials(authfile, name)
            with _show_progress_bars() as watcher:
                record = await _pull_with_credentials(credentials, partial(store.pull, name, watcher=watcher))
            click.echo(record.id)

    _run_with_image_store(folder, run, registries=RegistrySettings.from_options(plain_http, registry_mirrors))


@image.command("ls")
@output_option
@image_directory_option
def ls(output: str, folder: Path) -> None:
    """List the images."""
    images = _run_with_image_store(folder, lambda store: store.list_images())
    if output == "json":
        click.echo(msgspec.json.encode(images).decode())
        return
    click.echo(format_table(_COLUMNS, [row for each in images for row in _image_table_rows(each)]))


@image.command()
@click.argument("names", metavar="IMAGE...", nargs=-1, required=True)
@image_directory_option
def rm(names: tuple[str, ...], folder: Path) -> None:
    """Remove images by name or ID, including all of their tags.

    A layer is kept as long as a container or another image uses it.
    """

    async def run(store: ImageStore) -> None:
        for name in names:
            found = await store.image_status(ImageSpec(name))
            if found is None:
                raise CommandError(f"there is no image {name}; see: kube image ls")
            await store.remove_image(ImageSpec(name))
            click.echo(found.id)

    _run_with_image_store(folder, run)


@image.command("import")
@click.argument("file", type=click.Path(path_type=Path, exists=True, dir_okay=False, allow_dash=True))
@click.option(
    "--name", default="", help="Import the image under this name instead of its name in the archive."
)
@image_directory_option
def import_(file: Path, name: str, folder: Path) -> None:
    """Import the images in an archive written by docker save or an OCI tool.

    Use - as the FILE to read standard input: docker save app | kube image import -
    """
    with _open_seekable(file, folder.expanduser()) as archive:
        for record in _run_with_image_store(folder, lambda store: store.import_archive(archive, name)):
            click.echo(f"{record.id} {' '.join(record.repo_tags)}".rstrip())


@contextmanager
def _open_seekable(file: Path, folder: Path) -> Iterator[Path | IO[bytes]]:
    """Yields ``file``, or a seekable temporary copy if ``file`` is a pipe. Raises CommandError."""
    if str(file) != "-" and file.is_file():
        yield file
        return
    with ExitStack() as stack:
        try:
            source = stack.enter_context(click.open_file(str(file), "rb"))
            if source.isatty():
                raise CommandError(
                    "the input is a terminal; pipe an archive in: docker save IMAGE | kube image import -"
                )
            folder.mkdir(mode=0o700, parents=True, exist_ok=True)
            # Avoid /tmp, which may be in memory.
            copy = stack.enter_context(TemporaryFile(dir=folder))
            shutil.copyfileobj(source, copy)
        except OSError as error:
            raise CommandError(f"failed to copy the archive to {folder}: {error.strerror}") from None
        if not copy.tell():
            raise CommandError(
                "the input is empty; the program that should write the archive may have failed"
            )
        copy.seek(0)
        yield copy


def _run_with_image_store[T](folder: Path, use: Callable[[ImageStore], Awaitable[T]], **settings: Any) -> T:
    """Calls ``use`` with the image store and returns the result. Raises CommandError."""
    store = ImageStore(folder.expanduser(), **settings)

    async def run() -> T:
        return await use(store)

    try:
        return asyncio.run(run())
    except RuntimeServiceError as error:
        raise CommandError(str(error)) from None


def _load_credentials(authfile: Path | None, name: str) -> tuple[AuthConfig, ...]:
    """Returns the registry credentials for an image. Raises CommandError."""
    parsed = parse_image_name(name)
    if authfile is None or parsed is None:
        return ()
    question = authfile.read_bytes(), parsed.repository, str(authfile)
    try:
        written, (helper, server) = credentials_from_config_file(*question), find_credential_helper(*question)
    except KeyringError as error:
        raise CommandError(str(error)) from None
    try:
        return (*query_credential_helper(helper, server), *written) if helper else written
    except KeyringError as error:
        warn([f"{authfile}: {error}"])  # only warn, because the pull may work without credentials
        return written


async def _pull_with_credentials[T](
    credentials: tuple[AuthConfig, ...], pull: Callable[[AuthConfig | None], Awaitable[T]]
) -> T:
    """Tries each credential in turn until the pull succeeds, as the kubelet does."""
    for auth in credentials[:-1]:
        try:
            return await pull(auth)
        except RuntimeServiceError:
            continue
    return await pull(credentials[-1] if credentials else None)


@contextmanager
def _show_progress_bars() -> Iterator[Watcher]:
    """Shows a progress bar for each layer if standard error is a terminal."""
    console = Console(stderr=True)
    columns = (
        TextColumn("{task.description}"),
        BarColumn(),
        DownloadColumn(),
        TextColumn("{task.fields[state]}"),
    )
    with Bars(*columns, console=console, disable=not console.is_terminal) as bars:
        tasks: dict[str, Any] = {}

        def update_bar(progress: LayerProgress) -> None:
            if progress.layer not in tasks:
                tasks[progress.layer] = bars.add_task(
                    _short_digest(progress.layer), total=progress.size, state=""
                )
            bars.update(tasks[progress.layer], completed=progress.received, state=progress.state)

        yield update_bar


def _image_table_rows(image: Image) -> Iterator[tuple[str, str, str, str]]:
    """Yields one table row for each of the image's names."""
    size = f"{image.size / 1e6:.3g}MB"
    names = [each.rpartition(":")[::2] for each in image.repo_tags]
    names = (
        names or [(each.partition("@")[0], "<none>") for each in image.repo_digests] or [("<none>", "<none>")]
    )
    for name, tag in names:
        yield name, tag, _short_digest(image.id), size


def _short_digest(digest: str) -> str:
    return digest.partition(":")[2][:13]
