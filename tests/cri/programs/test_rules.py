"""Rules find their images, and pods' arguments fit the host."""

import pytest

from kube.cri.programs.rewriting import PortAndPathRewriter, is_safe_env_var
from kube.cri.programs.rules import ImageRule, find_image_rule, parse_rule_shorthand, parse_rules


@pytest.mark.parametrize(
    ("rule", "image", "fits"),
    [
        ("example.com/hook", "example.com/hook:v1", True),
        ("example.com/hook", "example.com/hook@sha256:" + "0" * 64, True),
        ("example.com/hook:v1", "example.com/hook:v2", False),
        ("example.com/*", "example.com/team/hook:v2", True),
        ("nginx", "docker.io/library/nginx:1.27", False),
        ("nginx", "nginx:1.27", True),
        ("docker.io/library/nginx", "nginx", True),
        ("hook", "example.com/hook", False),
        ("*/hook", "example.com/hook:v3", True),
    ],
)
def test_which_images_a_rule_is_for(rule, image, fits):
    assert (find_image_rule([ImageRule(image=rule, command="x")], image) is not None) is fits


def test_rules_in_a_file_and_on_the_command_line():
    rules = parse_rules(
        b"- image: a\n  command: run it\n  environment: {A: b}\n- {image: b, address: '127.0.0.1:80'}\n"
    )
    assert [(rule.image, rule.argv, rule.address) for rule in rules] == [
        ("a", ["run", "it"], ""),
        ("b", [], "127.0.0.1:80"),
    ]
    assert parse_rule_shorthand("localhost:5000/a=sh -c 'x = y'").argv == ["sh", "-c", "x = y"]
    assert parse_rule_shorthand("a=localhost:9443").target == ("localhost", 9443)


@pytest.mark.parametrize(
    "data", [b"image: a", b"- image: a", b"- {image: a, comand: b}", b"- {", b"- {image: a, address: here}"]
)
def test_mistakes_in_a_file(data):
    with pytest.raises(ValueError):  # the texts are for people
        parse_rules(data)


@pytest.mark.parametrize(
    ("argument", "expected"),
    [
        ("--port=8443", "--port=18443"),
        ("8443", "18443"),
        (":8443", ":18443"),
        ("--bind=0.0.0.0:8443", "--bind=0.0.0.0:18443"),
        ("http://localhost:8443/x", "http://localhost:18443/x"),
        ("http://other:8443/x", "http://other:8443/x"),
        ("--size=84430", "--size=84430"),
        ("--cert=/tls/tls.crt", "--cert=/host/tls/tls.crt"),
        ("/tls", "/host/tls"),
        ("/tls-old/a", "/tls-old/a"),
        ("/etc/tls/a", "/etc/tls/a"),
        ("/tls/sub/a,/tls/b", "/host/sub/a,/host/tls/b"),
    ],
)
def test_arguments_on_the_host(argument, expected):
    rewrite = PortAndPathRewriter(
        [8443], lambda port: port + 10_000, {"/tls": "/host/tls", "/tls/sub": "/host/sub"}
    )
    assert rewrite(argument) == expected
    assert [rewrite.rewrite_env_name(name) for name in ("SERVE_8443", "SERVE_80", "A_B")] == [
        "SERVE_18443",
        "SERVE_80",
        "A_B",
    ]


@pytest.mark.parametrize(
    ("variable", "safe"),
    [("GREETING", True), ("PORT", True), ("LD_PRELOAD", False), ("PYTHONPATH", False), ("PATH", False)],
)
def test_variables_that_pods_may_set(variable, safe):
    assert is_safe_env_var(variable) is safe
