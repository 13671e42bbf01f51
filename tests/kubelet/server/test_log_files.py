"""The files that a kubelet shows below /logs/."""

from kube.kubelet.server.log_files import read_log_path
from tests.platforms import needs


@needs.any_file_name
def test_folders_are_pages_of_links_and_files_are_text(tmp_path):
    root = tmp_path / "logs"
    (root / "default_<a b>_1").mkdir(parents=True)
    (root / "default_<a b>_1/0.log").write_text("one\n")
    (tmp_path / "secret").write_text("not a log")
    (root / "link").symlink_to(tmp_path / "secret")
    _, page = read_log_path(root, "")
    link = '<a href="default_%3Ca%20b%3E_1/">default_&lt;a b&gt;_1/</a>'
    assert page.decode() == f'<!doctype html>\n<pre>\n{link}\n<a href="link">link</a>\n</pre>\n'
    assert read_log_path(root, "default_<a b>_1/0.log") == ("text/plain; charset=utf-8", b"one\n")
    for path in ("nothing", "../secret", "link", "/etc/hostname", "a\0", "a" * 300):
        assert read_log_path(root, path) is None
