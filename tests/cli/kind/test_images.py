"""``kind load docker-image``."""

from kube.cli.kind.images import load_docker_image


def test_a_host_image_is_not_loaded(capsys):
    load_docker_image({"hostImages": ["shop"], "runtime": "process"}, "shop:1")
    assert "this machine stands in for it" in capsys.readouterr().err
