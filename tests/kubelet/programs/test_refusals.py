"""A container waits if its program can't honour its spec."""

import shlex

import msgspec
import pytest

from kube import Cluster, ImageRule
from kube.api.types.core_v1 import Container, Pod, VolumeMount
from kube.cri.interface import ContainerConfig
from kube.cri.programs.app_servers import select_app_arguments, serves_app
from kube.cri.programs.entry_points import select_arguments
from kube.kubelet.programs import refusals
from tests.cri.programs.workloads import build_pod, idle

RULES = {
    "app": {"app": "a:b"},
    "coroutine": {"run": idle},
    "command": {"command": "python worker.py"},
    "binary": {"command": "bin/manager"},
    "image": {"host_image": True},
    "address": {"address": "127.0.0.1:1"},
}
UNKNOWN = {"exec": {"command": ["pg_isready"]}}


def explain(kind, fields, *, ignore=(), is_virtual=False, allows_exec=None):
    spec = msgspec.convert(
        build_pod(**fields | {"spec": {"restartPolicy": "Always", **fields.get("spec", {})}}), Pod
    ).spec
    rule = ImageRule(image="web", ignore=ignore, **RULES[kind])
    return refusals.explain_refusal(
        spec, spec.containers[0], rule, is_virtual=is_virtual, allows_exec=allows_exec
    )


@pytest.mark.parametrize(
    ("kind", "fields", "refused"),
    [
        ("app", {"command": ["migrate"]}, "command"),
        ("app", {"command": ["kube", "program", "a:b"]}, ""),
        ("app", {"command": ["kube", "program", "other:b"]}, "command"),
        ("app", {"args": ["-v"]}, ""),
        (
            "command",
            {"workingDir": "/out/a", "volumeMounts": [{"name": "a", "mountPath": "/out"}]},
            "workingDir",
        ),
        ("image", {"workingDir": "/out", "volumeMounts": [{"name": "a", "mountPath": "/out"}]}, ""),
        ("command", {"workingDir": "/app", "volumeMounts": [{"name": "a", "mountPath": "/out"}]}, ""),
        ("coroutine", {"command": ["serve"]}, ""),
        ("coroutine", {"command": ["migrate"], "spec": {"restartPolicy": "OnFailure"}}, "command"),
        ("command", {"command": ["/bin/worker", "-v"]}, ""),
        ("command", {"command": ["/usr/bin/python", "worker.py", "-v"]}, ""),
        ("command", {"command": ["python", "migrate.py"]}, "command"),
        ("command", {"command": ["sh", "-c", "exit 3"]}, "command"),
        ("binary", {"command": ["/manager", "-v"]}, ""),
        ("binary", {"command": ["./migrate.sh"]}, "command"),
        ("image", {"command": ["migrate"], "livenessProbe": UNKNOWN}, ""),
        ("address", {"command": ["postgres"]}, ""),
        ("address", {"command": ["psql"], "spec": {"restartPolicy": "Never"}}, "command"),
        ("app", {"startupProbe": UNKNOWN}, "startupProbe"),
        ("address", {"readinessProbe": UNKNOWN, "lifecycle": {"preStop": UNKNOWN}}, ""),
        ("address", {"lifecycle": {"postStart": UNKNOWN}}, "postStart"),
        ("coroutine", {"livenessProbe": UNKNOWN}, "livenessProbe"),
        ("command", {"lifecycle": {"postStart": UNKNOWN, "preStop": UNKNOWN}}, "postStart, preStop"),
        ("app", {"lifecycle": {"preStop": {"exec": {"command": ["sleep", "5"]}}}}, ""),
        ("image", {"livenessProbe": {"tcpSocket": {"port": 1, "host": "db"}}}, "livenessProbe"),
        ("app", {"livenessProbe": {"httpGet": {"port": 1, "host": "127.0.0.1"}}}, ""),
        ("app", {"spec": {"hostAliases": [{"ip": "10.0.0.1", "hostnames": ["a"]}]}}, "hostAliases"),
        ("app", {"spec": {"dnsConfig": {"searches": ["a"]}}}, "dnsConfig"),
        ("app", {"spec": {"dnsConfig": {"nameservers": ["10.0.0.1"]}}}, "dnsConfig"),
        ("app", {"spec": {"dnsConfig": {"options": [{"name": "ndots", "value": "2"}]}}}, ""),
    ],
)
def test_a_field_is_refused_unless_it_is_honoured_or_the_rule_ignores_it(kind, fields, refused):
    assert explain(kind, fields).partition("ignore: [")[2].partition("]")[0] == refused
    assert not explain(kind, fields, ignore=refused.replace(",", "").split())


@pytest.mark.parametrize("is_virtual", [False, True])
@pytest.mark.parametrize(
    ("command", "is_refused"),
    [
        ("uvicorn a:b", False),
        ("uv run python -m gunicorn -b :80 a:b", False),
        ("sh -c 'exec uvicorn a:b --port $PORT'", False),
        ("sh -c 'migrate && uvicorn a:b'", True),
        ("uvicorn other:b", True),
        ("migrate a:b", True),
    ],
)
def test_an_app_stands_for_the_command_that_serves_it(command, is_virtual, is_refused):
    assert bool(explain("app", {"command": shlex.split(command)}, is_virtual=is_virtual)) == is_refused


@pytest.mark.parametrize(
    "command", ["uvicorn a:b --port 81", "uvicorn --port=81", "gunicorn -b 0.0.0.0:81 a:b"]
)
def test_an_app_gets_the_port_of_the_command_that_it_stands_for(command):
    container = ContainerConfig("main", "web", "", command=tuple(command.split()), args=("-v",))
    assert select_app_arguments(container) == ("--port", "81", "-v")


@pytest.mark.parametrize(
    ("command", "is_local"),
    [
        ("uvicorn a:b", False),
        ("uvicorn a:b --host 0.0.0.0", False),
        ("gunicorn -b 127.0.0.1:81 -b :82 a:b", False),
        ("python -m a --host localhost", False),
        ("uvicorn a:b --host 127.0.0.1", True),
        ("sh -c 'gunicorn --bind=localhost:$PORT a:b'", True),
    ],
)
def test_an_app_on_loopback_stays_there_or_is_refused_unless_it_may_have_a_proxy(command, is_local):
    fields = {"command": shlex.split(command)}
    assert ("listen on 0.0.0.0" in explain("app", fields)) == is_local
    assert not explain("app", fields, is_virtual=True)
    assert not explain("app", fields, allows_exec=bool)
    proxy = {"name": "proxy", "image": "nginx", "restartPolicy": "Always"}
    assert not explain("app", fields | {"spec": {"initContainers": [proxy]}})
    container = ContainerConfig("main", "web", "", command=tuple(fields["command"]))
    assert ("127.0.0.1" in select_app_arguments(container)) == is_local


def test_a_host_image_runs_no_command_on_virtual_time():
    assert "ignore: [livenessProbe]" in explain("image", {"livenessProbe": UNKNOWN}, is_virtual=True)


@pytest.mark.parametrize("allowed", ["pg_isready", "other"])
def test_a_container_has_real_names_and_runs_the_allowed_commands(allowed):
    fields = {
        "livenessProbe": UNKNOWN,
        "readinessProbe": {"tcpSocket": {"port": 1, "host": "db"}},
        "spec": {"dnsConfig": {"searches": ["a"]}},
    }
    assert bool(explain("app", fields, allows_exec=allowed.__eq__)) == (allowed == "other")


@pytest.mark.parametrize("command", [("worker", "-v"), ("/usr/bin/python", "worker.py", "-v")])
def test_a_rules_command_replaces_the_first_word_or_its_own_repetition(command):
    container = ContainerConfig("main", "web", "", command=command, args=("a",))
    assert select_arguments(ImageRule(image="web", **RULES["command"]), container) == ("-v", "a")


@pytest.mark.parametrize("kind", RULES)
def test_only_a_plain_command_refuses_variables_that_load_code(kind):
    rule = ImageRule(image="web", environment={"JAVA_OPTS": "a"}, **RULES[kind])
    variables = dict.fromkeys(("PYTHONPATH", "PATH", "JAVA_OPTS", "ENV"), "/app")
    text = refusals.explain_refused_variables(rule, Container(name="main"), variables)
    assert text.startswith("the pod sets PATH, which") == (kind in ("command", "binary"))


@pytest.mark.parametrize(("path", "is_refused"), [("/app:src", False), ("/app:/app/../app/config/lib", True)])
def test_a_plain_command_imports_nothing_from_a_volume(path, is_refused):
    container = Container(name="main", volume_mounts=(VolumeMount(name="a", mount_path="/app/config"),))
    rule = ImageRule(image="web", **RULES["command"])
    assert bool(refusals.explain_refused_variables(rule, container, {"PYTHONPATH": path})) == is_refused


async def test_an_init_container_that_would_not_run_keeps_only_a_program_waiting():
    def build(name, image, command, **fields):
        containers = [{"name": "init", "image": "tools", "command": command, **fields}]
        return build_pod(name, image=image, spec={"initContainers": containers})

    def is_refused(pod):
        states = (each.state.waiting for each in pod.status.init_container_statuses)
        return any(each and "--program 'tools=host-image'" in each.message for each in states)

    starting = [
        build("plain", "web", ["sh", "-c", "echo a"]),
        build("sidecar", "web", ["proxy"], restartPolicy="Always"),
        build("accepted", "lenient", ["migrate"]),
        build("simulated", "other", ["migrate"]),
    ]
    waiting = [build("migration", "web", ["migrate"]), build("file", "web", ["touch", "/data/a"])]
    rules = [
        ImageRule(image="web", run=idle),
        ImageRule(image="lenient", run=idle, ignore=["initContainers"]),
    ]
    async with Cluster(programs=rules, manifests=[*starting, *waiting]) as cluster:
        for pod in starting:
            await cluster.client.wait_for(pod, "Ready")
        for pod in waiting:
            await cluster.client.wait_for(pod, is_refused)


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"ignore": ["comand"]}, "did you mean command"),
        ({"localhostPorts": [70000]}, "from 1 to 65535"),
        ({"writableMounts": ["/app"]}, "not in its mounts"),
    ],
)
def test_an_invalid_exception_in_a_rule_is_an_error(fields, message):
    with pytest.raises(ValueError, match=message):
        Cluster(programs={"web": {"app": "a:b", **fields}})


def test_an_app_stands_for_the_command_that_runs_its_module():
    def build(*words):
        return ContainerConfig(name="main", image="web", image_ref="", command=words[:1], args=words[1:])

    assert serves_app(("python", "-u", "-m", "shop.worker", "-v"), "shop.worker:main()")
    assert not serves_app(("python", "-m", "shop.migrate"), "shop.worker:main()")
    assert select_app_arguments(build("python", "-m", "shop.worker", "-v")) == ("-v",)
    assert select_app_arguments(build("uvicorn", "shop:app", "--threads", "2")) == ("--threads", "2")
