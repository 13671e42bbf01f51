"""Finding, merging, resolving and writing kubeconfig files."""

import base64
import json
import os
import stat
import sys
from pathlib import Path

import pytest
import yaml

from kube.client.errors import ConfigNotFoundError, ContextNotFoundError, KubeconfigError
from kube.client.kubeconfig import in_cluster, kubeconfig
from kube.client.kubeconfig.connection import Connection, ExecConfig, ExecEnv
from kube.client.kubeconfig.kubeconfig import Kubeconfig
from tests.platforms import needs

FULL = """
apiVersion: v1
kind: Config
clusters:
- name: c
  cluster:
    server: https://example:6443/
    certificate-authority: ca.pem
    tls-server-name: kubernetes
users:
- name: u
  user:
    client-certificate: certs/u.pem
    client-key-data: a2V5
    as: jane
    as-groups: [dev]
- name: e
  user:
    exec:
      apiVersion: client.authentication.k8s.io/v1
      command: ./bin/login
      args: [--now]
      env: [{name: A, value: b}]
contexts:
- name: full
  context: {cluster: c, user: u, namespace: apps}
- name: exec
  context: {cluster: c, user: e}
current-context: full
"""


def entry(server: str = "", **user: object) -> str:
    return yaml.safe_dump(
        {
            "clusters": [{"name": "c", "cluster": {"server": server} if server else {"x": 1}}],
            "users": [{"name": "u", "user": user}],
            "contexts": [{"name": "x", "context": {"cluster": "c", "user": "u"}}],
            "current-context": "x",
        }
    )


@pytest.fixture
def full(tmp_path):
    path = tmp_path / "config"
    path.write_text(FULL)
    (tmp_path / "ca.pem").write_text("authority")
    (tmp_path / "certs").mkdir()
    (tmp_path / "certs" / "u.pem").write_text("certificate")
    return path


def test_the_current_context_is_resolved_and_its_files_are_read_beside_the_kubeconfig(full):
    found = kubeconfig.load(full).connection()
    assert found.server == "https://example:6443"
    assert found.namespace == "apps"
    assert found.ca == b"authority"
    assert found.tls_server_name == "kubernetes"
    assert (found.client_certificate, found.client_key) == (b"certificate", b"key")
    assert (found.impersonate_user, found.impersonate_groups) == ("jane", ("dev",))


def test_another_context_may_be_chosen(full):
    found = kubeconfig.load(full).connection("exec")
    assert found.namespace == "default"
    assert found.exec == ExecConfig(
        command=str(full.parent / "bin/login"),
        api_version="client.authentication.k8s.io/v1",
        args=("--now",),
        env=(ExecEnv("A", "b"),),
    )


def wrapped(data: bytes, end: str) -> str:
    text = base64.b64encode(data).decode()
    return end.join(text[start : start + 8] for start in range(0, len(text), 8)) + end


@pytest.mark.parametrize("end", ["\n", "\r\n", " "])
def test_base64_may_be_in_lines(tmp_path, end):
    path = tmp_path / "config"
    path.write_text(
        entry(
            "https://c",
            **{"client-certificate-data": wrapped(b"certificate", end), "client-key-data": "a2V5"},
        )
    )
    assert kubeconfig.load(path).connection().client_certificate == b"certificate"


@pytest.mark.parametrize(
    ("server", "understood"),
    [
        ("HTTPS://Example:6443/", "https://Example:6443"),
        ("https://example/prefix//?a=b#c", "https://example/prefix"),
        (" https://example:6443 ", "https://example:6443"),
        ("localhost:8080", "http://localhost:8080"),
        ("https://[::1]:6443", "https://[::1]:6443"),
    ],
)
def test_servers_are_understood_as_kubectl_does(tmp_path, server, understood):
    path = tmp_path / "config"
    path.write_text(entry(server))
    assert kubeconfig.load(path).connection().server == understood


def test_a_context_without_a_user_is_anonymous(tmp_path):
    path = tmp_path / "config"
    path.write_text(
        "clusters: [{name: c, cluster: {server: 'https://c'}}]\n"
        "contexts: [{name: x, context: {cluster: c}}]\ncurrent-context: x"
    )
    assert kubeconfig.load(path).connection() == Connection("https://c")


@pytest.mark.parametrize(
    "data",
    [
        FULL.encode("utf-16"),
        FULL.replace("\n", "\r\n").encode("utf-8-sig"),
        json.dumps(yaml.safe_load(FULL), indent="\t").encode(),
        f"---\n{FULL}---\n".encode(),
    ],
    ids=["utf-16", "windows", "json with tabs", "separators"],
)
def test_a_file_is_read_however_it_was_saved(full, data):
    expected = kubeconfig.load(full)
    full.write_bytes(data)
    assert kubeconfig.load(full) == expected


@needs.symlinks
def test_paths_are_relative_to_where_the_file_is_named(full, tmp_path):
    """Like kubectl: after a link to a folder, ".." is the folder that contains the link."""
    (tmp_path / "deep" / "er").mkdir(parents=True)
    (tmp_path / "deep" / "er" / "config").write_text(FULL.replace("ca.pem", "../ca.pem"))
    (tmp_path / "link").symlink_to(tmp_path / "deep" / "er")
    found = kubeconfig.load(tmp_path / "link" / "config")
    assert found.clusters["c"]["certificate-authority"] == str(tmp_path / "ca.pem")


POD = {"KUBERNETES_SERVICE_HOST": "fd00::1", "KUBERNETES_SERVICE_PORT": "443"}


@pytest.fixture
def account(tmp_path, monkeypatch):
    folder = tmp_path / "serviceaccount"
    folder.mkdir()
    for name, content in (("token", "secret\n"), ("ca.crt", "authority"), ("namespace", "apps")):
        (folder / name).write_text(content)
    monkeypatch.setattr(in_cluster, "SERVICE_ACCOUNT_DIR", folder)
    return folder


@pytest.mark.parametrize("also", [{}, {"KUBECONFIG": "empty"}], ids=["no file", "an empty file"])
def test_a_program_in_a_pod_uses_its_service_account(tmp_path, account, monkeypatch, also):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "empty").touch()
    found = kubeconfig.load(environ={"HOME": str(tmp_path)} | POD | also).connection()
    assert (found.server, found.namespace, found.ca) == ("https://[fd00::1]:443", "apps", b"authority")
    assert found.token_file == str(account / "token")


def test_a_kubeconfig_goes_before_the_service_account(full, account):
    assert kubeconfig.load(environ={"KUBECONFIG": str(full)} | POD).current_context == "full"


def test_outside_a_pod_there_is_no_service_account(tmp_path, account):
    (account / "token").unlink()
    for environ in (POD, {}):
        with pytest.raises(ConfigNotFoundError):
            kubeconfig.load(environ={"HOME": str(tmp_path)} | environ)


def test_the_first_file_to_name_something_wins_and_entries_are_not_mixed(tmp_path):
    first, second, missing = tmp_path / "1", tmp_path / "2", tmp_path / "3"
    first.write_text(
        "users: [{name: red, user: {token: one}}]\ncontexts: [{name: x, context: {cluster: c, user: red}}]"
    )
    second.write_text(
        "users: [{name: red, user: {username: two}}, {name: blue, user: {token: b}}]\n"
        "clusters: [{name: c, cluster: {server: https://c}}]\ncurrent-context: x"
    )
    listed = os.pathsep.join(map(str, (missing, first, second)))
    config = kubeconfig.load(environ={"KUBECONFIG": listed})
    assert config.users == {"red": {"token": "one"}, "blue": {"token": "b"}}
    assert config.current_context == "x"
    assert config.connection().token == "one"


def test_without_the_variable_it_is_in_the_home_directory(tmp_path):
    environ = {"HOME": str(tmp_path)}
    assert kubeconfig.default_paths(environ) == (tmp_path / ".kube" / "config",)
    with pytest.raises(ConfigNotFoundError, match=r"Config not found: .*config"):
        kubeconfig.load(environ=environ)


def test_a_file_that_is_named_must_exist(tmp_path):
    with pytest.raises(ConfigNotFoundError) as missing:
        kubeconfig.load(tmp_path / "none")
    assert missing.value.path == tmp_path / "none"


@pytest.mark.parametrize(
    ("text", "context", "error", "message"),
    [
        ("", None, ConfigNotFoundError, "no configuration has been provided"),
        (
            "clusters: [{name: c, cluster: {server: http://c}}]",
            None,
            ContextNotFoundError,
            "no context chosen",
        ),
        (entry("http://c"), "y", ContextNotFoundError, "context was not found for specified context: y"),
        (
            "contexts: [{name: x, context: {cluster: c, user: u}}]",
            "x",
            KubeconfigError,
            'user "u" was not found for context "x"; cluster "c" was not found for context "x"',
        ),
        (
            "contexts: [{name: x, context: {namespace: A_B}}]",
            "x",
            KubeconfigError,
            'cluster was not specified for context "x"',
        ),
        (entry(), None, KubeconfigError, 'no server found for cluster "c"'),
        (
            entry("http://c", token="t", username="name"),
            None,
            KubeconfigError,
            r"more than one authentication method found for u; found \[token basicAuth\]",
        ),
        (
            entry("http://c", **{"client-certificate-data": "eA=="}),
            None,
            KubeconfigError,
            "client-key-data or client-key must be specified for u",
        ),
        (
            entry("https://c", **{"client-certificate": "/none", "client-key": "/none"}),
            None,
            KubeconfigError,
            "unable to read client-cert (/|.:.)none for u due to No such file",
        ),
        (
            entry("http://c", **{"as-groups": ["g"]}),
            None,
            KubeconfigError,
            "requesting uid, groups or user-extra for u without impersonating a user",
        ),
        (
            entry("http://c", token="a b"),
            None,
            KubeconfigError,
            "the token of u has spaces or line breaks in it",
        ),
        (
            entry("ftp://c"),
            None,
            KubeconfigError,
            "the server 'ftp://c' is not a URL: write https://HOST:PORT",
        ),
        (entry("https://c:x"), None, KubeconfigError, "the server 'https://c:x' is not a URL"),
        (
            entry("http://c", exec={"command": "x"}),
            None,
            KubeconfigError,
            "apiVersion must be specified for u",
        ),
        (
            entry("http://c", **{"client-key-data": "-----BEGIN KEY-----"}),
            None,
            KubeconfigError,
            "it is the PEM text itself; name its file instead",
        ),
        (entry("http://c", **{"auth-provider": {"name": "gcp"}}), None, KubeconfigError, "use exec"),
        (entry("http://c", token=7), None, KubeconfigError, "user 'u': Expected `str`, got `int`"),
        (
            entry("http://c", **{"client-key-data": "***"}),
            None,
            KubeconfigError,
            "user 'u': Invalid base64 encoded string",
        ),
    ],
    ids=[
        "empty",
        "no current context",
        "unknown context",
        "dangling",
        "incomplete",
        "no server",
        "two methods",
        "no key",
        "no file",
        "groups alone",
        "two tokens",
        "no server's scheme",
        "no port",
        "exec without version",
        "pem for base64",
        "auth provider",
        "wrong type",
        "not base64",
    ],
)
def test_an_unusable_kubeconfig_is_reported(tmp_path, text, context, error, message):
    path = tmp_path / "config"
    path.write_text(text, encoding="utf-8")
    with pytest.raises(error, match=message):
        kubeconfig.load(path).connection(context)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("a: [", "yaml: line 2: did not find"),
        ("[]", "its top level is not a mapping"),
        ("kind: Pod", "its kind is 'Pod', not 'Config'"),
        ("clusters: {a: b}", "clusters is not a list of named entries"),
        ("users: [{user: {}}]", "users is not a list of named entries"),
        ("users: [{name: a, user: x}]", "user 'a' is not a mapping"),
        ("current-context: [a]", "current-context is not a string"),
        ("apiVersion: v2", "its apiVersion is 'v2', not 'v1'"),
        ("users: [{name: 7}]", "users has the name 7: write it in quotes"),
        (
            "users: [{name: a, user: {token: 1e3}}]",
            "Expected `str`, got `int` - at `$.token`: write the value in",
        ),
        ("users: [{name: a}, {name: b}, {name: a}]", "users has 'a' twice: remove or rename one"),
        ("users:\n- name:\u00a0a\n  user: {}", "line 2 has a no-break space (U+00A0)"),
    ],
    ids=[
        "yaml",
        "list",
        "kind",
        "map for list",
        "no name",
        "not a mapping",
        "context",
        "version",
        "number as name",
        "number as token",
        "twice",
        "odd space",
    ],
)
def test_an_invalid_kubeconfig_is_reported_in_one_line(tmp_path, text, message):
    path = tmp_path / "config"
    path.write_text(text, encoding="utf-8")
    with pytest.raises(KubeconfigError, match=r"error loading config file .*config: ") as malformed:
        kubeconfig.load(path)
    assert message in str(malformed.value)
    assert "\n" not in str(malformed.value)


def made() -> Kubeconfig:
    return kubeconfig.build_kubeconfig(
        "kube",
        "https://127.0.0.1:6443",
        ca=b"authority",
        client_certificate=b"certificate",
        client_key=b"key",
    )


def test_a_written_kubeconfig_is_private_and_round_trips(tmp_path):
    path = tmp_path / "new" / "config"
    kubeconfig.write(path, made())
    found = kubeconfig.load(path).connection()
    assert found == made().connection()
    assert (found.ca, found.client_certificate, found.client_key) == (b"authority", b"certificate", b"key")
    if sys.platform != "win32":
        assert stat.S_IMODE(path.stat().st_mode) == 0o600
    assert [file.name for file in path.parent.iterdir()] == ["config"]


def test_merging_adds_and_replaces_and_leaves_all_else(full):
    full.write_text(FULL + "preferences: {colors: true}\nextensions: [{name: mine, extension: {}}]\n")
    kubeconfig.merge_into_kubeconfig_file(full, made())
    kubeconfig.merge_into_kubeconfig_file(full, made())
    tree = yaml.safe_load(full.read_text())
    assert [one["name"] for one in tree["contexts"]] == ["full", "exec", "kube"]
    assert [one["name"] for one in tree["users"]] == ["u", "e", "kube-admin"]
    assert tree["users"][0]["user"]["client-certificate"] == "certs/u.pem"
    assert tree["current-context"] == "kube"
    assert tree["preferences"] == {"colors": True}
    assert tree["extensions"] == [{"name": "mine", "extension": {}}]
    assert kubeconfig.load(full).connection("full").ca == b"authority"


@pytest.mark.parametrize(
    "text", ["y", "010", "12e345", "0x1F", "1_000", "2024-01-01", "~", "=", "null", "a: b", "ü"]
)
def test_text_stays_text_when_a_file_is_written(tmp_path, text):
    path = tmp_path / "config"
    kubeconfig.write(path, kubeconfig.build_kubeconfig(text, "https://c", ca=b"", user=text))
    found = kubeconfig.load(path)
    assert (found.current_context, list(found.users)) == (text, [text])


def test_merging_changes_no_file_that_is_not_understood_as_a_whole(full):
    full.write_text(FULL + "---\nmine: too\n")
    with pytest.raises(KubeconfigError, match="line 31 begins a second document"):
        kubeconfig.merge_into_kubeconfig_file(full, made())
    full.write_text("clusters: {a: b}")
    with pytest.raises(KubeconfigError, match="clusters is not a list of named entries"):
        kubeconfig.merge_into_kubeconfig_file(full, made())
    assert full.read_text() == "clusters: {a: b}"


def test_merging_may_leave_the_current_context(full, tmp_path):
    kubeconfig.merge_into_kubeconfig_file(full, made(), make_current=False)
    assert kubeconfig.load(full).current_context == "full"
    kubeconfig.merge_into_kubeconfig_file(tmp_path / "fresh", made(), make_current=False)
    assert kubeconfig.load(tmp_path / "fresh").current_context == "kube"


@needs.symlinks
def test_a_link_stays_a_link(full, tmp_path):
    link = tmp_path / "link"
    link.symlink_to(full)
    kubeconfig.merge_into_kubeconfig_file(link, made())
    assert link.is_symlink()
    assert kubeconfig.load(full).current_context == "kube"


def test_a_file_that_someone_else_is_changing_is_left_alone(full, monkeypatch):
    monkeypatch.setattr("kube.client.kubeconfig.writer.LOCK_SECONDS", 0.1)
    lock = full.with_name("config.lock")
    lock.touch()
    with pytest.raises(KubeconfigError, match="is locked by another process"):
        kubeconfig.merge_into_kubeconfig_file(full, made())
    assert full.read_text() == FULL
    lock.unlink()
    kubeconfig.merge_into_kubeconfig_file(full, made())
    assert not lock.exists()


def test_a_path_that_cannot_be_written_leaves_nothing_behind(tmp_path):
    blocker = tmp_path / "file"
    blocker.write_text("")
    with pytest.raises(
        KubeconfigError, match=r"cannot write .*: (Not a directory|File exists|.*already exists)"
    ):
        kubeconfig.write(blocker / "config", made())
    (tmp_path / "folder").mkdir()
    with pytest.raises(KubeconfigError, match=r"cannot write .*: (Is a directory|Access.* denied)"):
        kubeconfig.write(tmp_path / "folder", made())
    assert sorted(file.name for file in tmp_path.iterdir()) == ["file", "folder"]


@pytest.mark.parametrize(
    ("change", "place"),
    [
        (("context: x\n", "context: z\n"), "contexts.yaml:5: current-context: context was not found"),
        (("user: u", "user: v"), "contexts.yaml:4: contexts[0].context.user: "),
        (("https:", "ftp:"), "clusters.yaml:5: clusters[1].cluster.server: "),
        (("token: t", "token: t t"), "clusters.yaml:8: users[0].user.token: "),
        (("token: t", "client-key: lost.key"), "clusters.yaml:8: users[0].user.client-key: "),
    ],
    ids=["context", "user", "server", "token", "key"],
)
def test_a_mistake_in_what_is_used_names_its_file_line_and_field(
    change: tuple[str, str], place: str, tmp_path: Path
) -> None:
    files = {
        tmp_path
        / "contexts.yaml": "contexts:\n- name: x\n  context: {cluster: c,\n    user: u}\ncurrent-context: x\n",
        tmp_path / "clusters.yaml": "clusters:\n- name: other\n- name: c\n  cluster:\n    server: https://c\n"
        "users:\n- name: u\n  user: {token: t}\n",
    }
    for path, text in files.items():
        path.write_text(text.replace(*change))
    config = kubeconfig.load(environ={"KUBECONFIG": os.pathsep.join(map(str, files))})
    with pytest.raises(KubeconfigError) as error:
        config.connection()
    assert str(error.value).startswith(f"{tmp_path}{os.sep}{place}")


def test_an_invalid_ca_certificate_is_reported_with_its_line(tmp_path: Path) -> None:
    path = tmp_path / "config"
    path.write_text(
        "current-context: x\ncontexts: [{name: x, context: {cluster: c}}]\n"
        "clusters:\n- name: c\n  cluster:\n    server: https://c\n    certificate-authority-data: eA==\n"
    )
    with pytest.raises(KubeconfigError, match=r"config:7: .*certificate-authority-data: .*no certificate"):
        kubeconfig.load(path).checked_connection()


def test_a_plugin_without_a_directory_is_left_to_the_search_path(tmp_path):
    (tmp_path / "config").write_text(
        "{users: [{name: u, user: {exec: {command: login}}}], clusters: [{name: c, cluster: {exec: {command: a/b}}}]}"
    )
    found = kubeconfig.load(tmp_path / "config")
    assert [each["exec"]["command"] for each in (found.users["u"], found.clusters["c"])] == ["login", "a/b"]
