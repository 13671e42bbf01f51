"""Links in a container's root file system are followed as the container would follow them."""

import os

import pytest

from kube.cri.oci.image_files import read_text
from tests.platforms import needs


@pytest.fixture
def root(tmp_path):
    (tmp_path / "root/store/users").mkdir(parents=True)
    (tmp_path / "root/store/users/passwd").write_text("image")
    (tmp_path / "root/etc").symlink_to("/store/users")
    (tmp_path / "passwd").write_text("host")
    return tmp_path / "root"


@pytest.mark.parametrize(
    ("target", "text"),
    [
        ("/etc/passwd", "image"),
        ("../../etc/./passwd", "image"),
        ("etc/../users/passwd", "image"),
        ("../passwd", ""),
        ("{outside}/passwd", ""),
        ("store", ""),
        ("etc/passwd/below", ""),
    ],
)
@needs.namespaces
def test_a_link_never_leads_out_of_the_root(root, target, text):
    (root / "link").symlink_to(target.format(outside=root.parent))
    assert read_text(root, "/link") == text


@needs.namespaces
def test_a_pipe_is_not_read(root):
    os.mkfifo(root / "pipe")
    assert read_text(root, "/pipe") == ""


@needs.namespaces
def test_a_loop_of_links_is_refused(root):
    (root / "link").symlink_to("/link")
    with pytest.raises(OSError, match="Too many levels of symbolic links"):
        read_text(root, "/link")
