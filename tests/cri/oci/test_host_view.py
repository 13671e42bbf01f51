"""What a container sees of the host's files. Every secret here is a decoy in a home directory of the test."""

import os
import tempfile
from pathlib import Path
from typing import Any

import pytest

import kube
from kube import Client
from kube.cri.oci import host_view
from tests.cri.oci.test_host_images import create, output, running
from tests.platforms import needs
from tests.platforms.home import set_home

pytestmark = needs.namespaces
CREDENTIALS = (".ssh/id", ".netrc", ".cargo/credentials.toml", ".local/share/keyring", "other/.env")
PRINT_FILES = 'for file; do cat "$file" 2>/dev/null; done; true'


def write(path: Path, text: str) -> str:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"{text}\n")
    path.chmod(0o755)
    return str(path)


@pytest.fixture
def home(real_node: None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    home = tmp_path / "home"
    for name in CREDENTIALS:
        write(home / name, "leaked")
    write(home / "shop/code", "code")
    set_home(monkeypatch, home)
    monkeypatch.chdir(home / "shop")
    return home


def rules(**fields: Any) -> dict[str, Any]:
    command = ["sh", "-c", PRINT_FILES, "sh"]
    return {
        "image": {"host_image": True, "command": command, **fields},
        "plain": {"command": command, **fields},
    }


async def read(client: Client, *paths: Path | str) -> list[str]:
    """Returns the words in those of the files that are readable, which must be the same for both kinds of rule."""
    arguments = list(map(str, paths))
    first, second = [await output(client, name, image=name, args=arguments) for name in ("image", "plain")]
    assert first == second
    return first.split()


async def test_a_program_sees_its_code_but_nothing_else_in_the_home_directory(home: Path) -> None:
    async with running(programs=rules()) as client:
        assert await read(client, "code", *(home / name for name in CREDENTIALS)) == ["code"]


async def test_a_program_in_the_home_directory_itself_sees_no_dotfiles(
    home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(home)
    async with running(programs=rules()) as client:
        assert await read(client, "shop/code", ".ssh/id", ".netrc") == ["code"]


async def test_the_mounts_of_a_rule_show_a_hidden_path(home: Path) -> None:
    key, netrc = str(home / ".ssh"), str(home / ".netrc")
    async with running(programs=rules(mounts={key: key, "/run/home/.netrc": netrc})) as client:
        assert await read(client, f"{key}/id", "/run/home/.netrc", netrc) == ["leaked"] * 2


async def fail(client: Client, image: str, name: str, argument: str) -> str | None:
    await create(client, name, image=image, args=[argument])
    pod = await client.wait_for("pod", name, "Failed", timeout=120)
    return pod.status.container_statuses[0].state.terminated.message


async def test_a_program_that_fails_for_a_hidden_file_is_told_the_mount_that_works(
    home: Path, caplog: pytest.LogCaptureFixture
) -> None:
    command = ["sh", "-c", 'eval "cat $1"', "sh"]
    library = write(home / "our code/lib.sh", "shared")
    mounts = {"'../our code/lib.sh'": (library, library), "~/.netrc": ("/run/home/.netrc", "~/.netrc")}
    async with running(programs=rules(command=command)) as client:
        for number, (argument, (inside, outside)) in enumerate(mounts.items()):
            for image in ("image", "plain"):
                remedy = f"mounts: {{{inside}: {outside}}}"
                assert remedy in await fail(client, image, f"{image}-{number}", argument)
                assert remedy in " ".join((await client.why(f"{image}-{number}")).split())
        assert f"mounts: {{{library}: {library}}}" in caplog.text
        assert not await fail(client, "plain", "missing", f"../missing /tmp ~ {home}/shop")
    async with running(programs=rules(command=command, mounts=dict(mounts.values()))) as client:
        assert await read(client, " ".join(mounts)) == ["shared", "leaked"]


@pytest.mark.parametrize("is_root", [False, True])
def test_a_complaint_about_a_files_owner_is_explained_by_the_user_namespace(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_root: bool
) -> None:
    monkeypatch.setattr(host_view, "is_root", lambda: is_root)
    for text, is_about_owner in (("Bad owner or permissions on /etc/ssh/a.conf", True), ("downed", False)):
        said = host_view.explain_failure(Path(write(tmp_path / "log", text)), "/", {"/tmp": False})
        assert ("user namespace" in said) == (is_about_owner and not is_root)


async def test_a_folder_with_more_files_than_descriptors_can_be_mounted_around_a_volume(home: Path) -> None:
    import resource

    files = [write(home / f"many/{number}", str(number)) for number in range(300)]
    before = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (len(files), before[1]))
    try:
        async with running(programs=rules(mounts={"/app": home / "many"})) as client:
            mounts = [{"name": "files", "mountPath": "/app/config"}]
            assert await output(client, "a", image="plain", args=["/app/7"], volumeMounts=mounts) == "7\n"
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, before)


@pytest.mark.parametrize("data_dir", ["data", "."])
async def test_the_files_of_a_cluster_are_hidden_among_the_code(
    home: Path, monkeypatch: pytest.MonkeyPatch, data_dir: str
) -> None:
    monkeypatch.setenv("KUBECONFIG", write(home / "shop/named", "leaked"))
    kube.write_kubeconfig("written", kube.Kubeconfig())
    async with running(programs=rules(), data_dir=data_dir) as client:
        decoys = [
            write(home / "shop" / data_dir / name / "decoy", "leaked") for name in ("nodes", "member-1")
        ]
        assert await read(client, "code", "named", "written", *decoys) == ["code"]


async def test_a_kubeconfig_stays_hidden_when_it_is_written_or_replaced_later(
    home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    write(home / "shop/old", "leaked")
    monkeypatch.setenv("KUBECONFIG", f"old{os.pathsep}new")
    async with running(programs=rules()) as client:
        script = "until grep -q changed code; do sleep 0.2; done; cat old new"
        probe = {"exec": {"command": ["cat", "code"]}, "periodSeconds": 1, "timeoutSeconds": 60}
        await create(client, "app", image="image", command=["sh", "-c", script], readinessProbe=probe)
        await client.wait_for("pod/app", timeout=120)
        for name, text in (("old", "leaked"), ("new", "leaked"), ("code", "changed")):
            write(home / "shop/saved", text)
            (home / "shop/saved").replace(home / "shop" / name)
        await client.wait_for("pod", "app", "Succeeded", timeout=120)
        assert await client.logs("app") == ""


async def test_the_temporary_files_of_other_programs_are_hidden(home: Path) -> None:
    with tempfile.TemporaryDirectory() as first, tempfile.TemporaryDirectory(prefix="kube-nodes-") as second:
        decoys = [write(Path(each, "decoy"), "leaked") for each in (first, second)]
        async with running(programs=rules()) as client:
            assert await read(client, "code", *decoys) == ["code"]


async def test_a_volume_at_tmp_uncovers_nothing_beside_a_program_in_tmp(home: Path) -> None:
    async with running(programs=rules(directory=home / "shop"), data_dir="data") as client:
        files = ["code", str(home / ".netrc"), write(home / "shop/data/decoy", "leaked")]
        mounts = [{"name": "files", "mountPath": "/tmp"}]
        for name in ("image", "plain"):
            assert await output(client, name, image=name, args=files, volumeMounts=mounts) == "code\n"


async def test_installations_in_the_home_directory_work(home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    write(home / ".cargo/bin/plain", "#!/bin/sh\necho plain")
    write(home / ".rbenv/shims/shim", f"#!/bin/sh\ncat {write(home / '.rbenv/versions/1/data', 'shim')}")
    tool = home / ".local/share/pipx/tool-1"
    write(tool / "bin/linked", f"#!/bin/sh\ncat {write(tool / 'lib/data', 'linked')}")
    tool.with_name("tool").symlink_to(tool.name)
    (home / ".local/bin").mkdir()
    (home / ".local/bin/linked").symlink_to(tool.with_name("tool") / "bin/linked")
    write(home / ".local/lib/python3/site-packages/library.pth", str(home / "library"))
    editable = write(home / "library/module", "editable")
    script = write(
        home / "scripts/main.sh", f"plain; shim; linked; cat {editable} ${{0%/*}}/beside; {PRINT_FILES}"
    )
    write(home / "scripts/beside", "beside")
    folders = [str(home / name) for name in (".cargo/bin", ".rbenv/shims", ".local/bin")]
    monkeypatch.setenv("PATH", os.pathsep.join((*folders, os.environ["PATH"])))
    async with running(programs=rules(command=["sh", script])) as client:
        found = await read(client, *(home / name for name in CREDENTIALS))
    assert found == ["plain", "shim", "linked", "editable", "beside"]
