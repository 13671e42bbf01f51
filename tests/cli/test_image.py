"""``kube image``, with images from a real registry."""

import gzip
import json

import pytest
from click.testing import CliRunner

from kube.cli.main import kube
from tests.cri.gate import require_user_namespaces
from tests.cri.images.building import Built, entry, layer, push
from tests.cri.images.conftest import registry
from tests.platforms import needs

__all__ = ["registry"]


@pytest.fixture
def run(tmp_path):
    """Runs a subcommand, and returns its exit code and output."""

    def run(*words, piped=None):
        result = CliRunner(env={"KUBE_IMAGE_DIR": str(tmp_path)}).invoke(kube, ["image", *words], input=piped)
        return result.exit_code, result.output

    return run


async def pushed(address):
    image = Built(layer(entry("file")))
    await push(address, "cli", image)
    return image


@needs.namespaces
def test_a_pull_takes_a_mirror_and_goes_on_without_a_missing_helper(registry, run, tmp_path):
    import asyncio

    image, config = asyncio.run(pushed(registry)), tmp_path / "config.json"
    config.write_text('{"credsStore": "absent"}')
    own = f"127.0.0.2:{registry.partition(':')[2]}"  # nothing listens there
    code, output = run(
        "pull", "--authfile", str(config), f"--registry-mirror={own}={registry}", f"{own}/cli:1"
    )
    warning = f"Warning: {config}: the credential helper docker-credential-absent is not on the PATH"
    assert (code, output.splitlines()) == (0, [warning, image.id])


@needs.namespaces
def test_images_are_pulled_listed_and_removed(registry, run):
    import asyncio

    image, name = asyncio.run(pushed(registry)), f"{registry}/cli:1"
    assert run("pull", name) == (0, f"{image.id}\n")
    code, table = run("ls")
    assert code == 0
    assert table.splitlines()[0].split() == ["IMAGE", "TAG", "IMAGE", "ID", "SIZE"]
    assert table.splitlines()[1].split()[:3] == [f"{registry}/cli", "1", image.id[7:20]]
    assert json.loads(run("ls", "-o", "json")[1])[0]["repo_tags"] == [name]
    assert run("rm", image.id[7:20]) == (0, f"{image.id}\n")
    assert run("ls")[1].split() == ["IMAGE", "TAG", "IMAGE", "ID", "SIZE"]


@pytest.mark.parametrize("compress", [bytes, gzip.compress])
def test_an_archive_is_imported_from_standard_input(run, compress):
    require_user_namespaces()
    image = Built(layer(entry("file")))
    manifest = json.dumps([{"Config": "config", "RepoTags": ["app:latest"], "Layers": ["layer"]}]).encode()
    saved = layer(
        entry("layer", image.layers[0]), entry("config", image.config), entry("manifest.json", manifest)
    )
    assert run("import", "-", piped=compress(saved)) == (0, f"{image.id} docker.io/library/app:latest\n")


def test_mistakes_are_reported_in_one_line(run, tmp_path):
    assert run("rm", "absent") == (1, "Error: there is no image absent; see: kube image ls\n")
    (tmp_path / "file").write_text("no archive")
    code, output = run("import", str(tmp_path / "file"))
    assert (code, len(output.splitlines())) == (1, 1)
    assert run("import", "-", piped=b"")[1].startswith("Error: the input is empty")
    assert run("import", "-", piped=b"text")[1].startswith(
        "Error: failed to import the archive: this is not an"
    )
