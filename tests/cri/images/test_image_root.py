import pytest

from kube.cri.images.image_root import ImageConfig, parse_image_config


def test_a_configuration_is_read_with_go_s_names_and_nulls():
    fields = {
        "User": "65532:65532",
        "Env": ["PATH=/bin"],
        "Entrypoint": ["/bin/app"],
        "Cmd": None,
        "WorkingDir": "/srv",
        "Volumes": {"/data": {}},
        "ExposedPorts": {"80/tcp": {}},
        "StopSignal": "SIGQUIT",
    }
    assert parse_image_config(fields) == ImageConfig(
        entrypoint=("/bin/app",),
        env=("PATH=/bin",),
        user="65532:65532",
        working_dir="/srv",
        stop_signal="SIGQUIT",
        volumes=("/data",),
        exposed_ports=("80/tcp",),
    )


@pytest.mark.parametrize(
    ("user", "name"),
    [("", None), ("0", 0), ("1000:2000", 1000), ("www-data", "www-data"), ("www:www", "www")],
)
def test_the_user_is_a_number_or_a_name(user, name):
    assert ImageConfig(user=user).user_name == name
