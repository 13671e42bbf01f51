"""Real servers from Debian, each on a free port of the loopback interface. A fixture returns ``HOST:PORT``."""

import subprocess
from importlib.util import find_spec
from pathlib import Path

import pytest

from tests.e2e.harness import missing
from tests.simulation.libraries.servers import find_program, run_server, wait_until
from tests.store.servers import free_port

SCRIPTS = Path(__file__).parents[3] / "kube/cri/programs/image_scripts"


@pytest.fixture(autouse=True)
def _libraries():
    if find_spec("sqlalchemy") is None:
        missing("dev-libraries", "pip install -c constraints.txt -e '.[dev-libraries]'")


@pytest.fixture
def postgres(tmp_path):
    port, is_ready = free_port(), find_program("pg_isready", "postgresql")
    command = ["sh", SCRIPTS / "postgres.sh", "-h", "127.0.0.1", "-p", port, "-F"]
    with run_server(
        command, port, tmp_path, PGDATA=tmp_path / "postgres", POSTGRES_PASSWORD="example"
    ) as address:
        wait_until(lambda: subprocess.call([is_ready, "-q", "-h", "127.0.0.1", "-p", str(port)]) == 0)
        yield address


@pytest.fixture
def redis(tmp_path):
    port = free_port()
    command = [find_program("redis-server"), "--bind", "127.0.0.1", "--port", port, "--save", ""]
    with run_server(command, port, tmp_path) as address:
        yield address


@pytest.fixture
def nats(tmp_path):
    port = free_port()
    with run_server([find_program("nats-server"), "-a", "127.0.0.1", "-p", port], port, tmp_path) as address:
        yield address


@pytest.fixture
def rabbitmq(tmp_path):
    program, port, mapper_port = find_program("rabbitmq-server"), free_port(), free_port()
    variables = {
        "ERL_EPMD_PORT": mapper_port,
        "ERL_FLAGS": "-start_epmd false +S 1 +sbwt none -kernel inet_dist_use_interface {127,0,0,1}",
        "RABBITMQ_NODENAME": "test@localhost",
        "RABBITMQ_NODE_IP_ADDRESS": "127.0.0.1",
        "RABBITMQ_NODE_PORT": port,
        "RABBITMQ_DIST_PORT": free_port(),
        "RABBITMQ_MNESIA_BASE": tmp_path / "rabbitmq",
        "RABBITMQ_LOG_BASE": tmp_path,
        "RABBITMQ_ENABLED_PLUGINS_FILE": tmp_path / "plugins",
    }
    with (
        run_server(["epmd", "-address", "127.0.0.1", "-port", mapper_port], mapper_port, tmp_path),
        run_server([program], port, tmp_path, **variables) as address,
    ):
        yield address
