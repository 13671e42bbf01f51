"""Pods with a missing prerequisite do not start. They show upstream's message, and start as soon as the
prerequisite exists.
"""

import pytest

from kube.api.types.core_v1 import (
    ConfigMap,
    ConfigMapEnvSource,
    ConfigMapKeySelector,
    ConfigMapProjection,
    ConfigMapVolumeSource,
    Container,
    EnvFromSource,
    EnvVar,
    EnvVarSource,
    KeyToPath,
    PersistentVolumeClaim,
    PersistentVolumeClaimSpec,
    PersistentVolumeClaimVolumeSource,
    Pod,
    PodSecurityContext,
    ProjectedVolumeSource,
    Secret,
    SecretEnvSource,
    SecretKeySelector,
    SecretProjection,
    SecretVolumeSource,
    SecurityContext,
    Volume,
    VolumeMount,
    VolumeProjection,
    VolumeResourceRequirements,
)
from kube.apimachinery.meta.v1 import ObjectMeta

CONFIG = ObjectMeta(name="config", namespace="default")


def variable(**source):
    return Container(name="web", image="web:1", env=(EnvVar(name="X", value_from=EnvVarSource(**source)),))


def from_all(**source):
    return Container(name="web", image="web:1", env_from=(EnvFromSource(**source),))


def mounted(**source):
    """A container and the volume that it mounts."""
    mount = VolumeMount(name="data", mount_path="/data")
    return Container(name="web", image="web:1", volume_mounts=(mount,)), (Volume(name="data", **source),)


def because(reason):
    """Whether the pod's only container waits for this reason."""
    return lambda pod: (
        [
            each.state.waiting.reason
            for each in pod.status.container_statuses
            if each.state.waiting is not None
        ]
        == [reason]
    )


async def starts_once(world, obj):
    """Checks that a waiting pod runs when the object exists, without any further time."""
    await world.settle()
    assert (await world.pod("web")).status.phase == "Pending"
    await world.client.create(obj)
    await world.running("web")


KEY_REF = ConfigMapKeySelector(name="config", key="k")
SECRET_REF = SecretKeySelector(name="config", key="k")
WITH_KEY = ConfigMap(metadata=CONFIG, data={"k": "v"})
SECRET_WITH_KEY = Secret(metadata=CONFIG, data={"k": b"v"})


@pytest.mark.parametrize(
    ("container", "message", "missing"),
    [
        (variable(config_map_key_ref=KEY_REF), 'configmap "config" not found', WITH_KEY),
        (variable(secret_key_ref=SECRET_REF), 'secret "config" not found', SECRET_WITH_KEY),
        (
            from_all(config_map_ref=ConfigMapEnvSource(name="config")),
            'configmap "config" not found',
            WITH_KEY,
        ),
        (from_all(secret_ref=SecretEnvSource(name="config")), 'secret "config" not found', SECRET_WITH_KEY),
    ],
    ids=["configMapKeyRef", "secretKeyRef", "configMapRef", "secretRef"],
)
async def test_an_env_var_with_a_missing_source_blocks_the_container(world, container, message, missing):
    node = world.node()
    await node.start(world.system)
    await world.create("web", container)
    pod = await world.until("web", because("CreateContainerConfigError"))
    assert pod.status.container_statuses[0].state.waiting.message == message
    assert ("Failed", f"Error: {message}") in await world.events("web")
    await starts_once(world, missing)
    assert await world.differences(node) == []


@pytest.mark.parametrize(
    ("container", "without", "message"),
    [
        (
            variable(config_map_key_ref=KEY_REF),
            ConfigMap(metadata=CONFIG, binary_data={"k": b"v"}),
            "couldn't find key k in ConfigMap default/config",
        ),
        (
            variable(secret_key_ref=SECRET_REF),
            Secret(metadata=CONFIG),
            "couldn't find key k in Secret default/config",
        ),
    ],
    ids=["ConfigMap", "Secret"],
)
async def test_an_env_var_with_a_missing_key_blocks_the_container(world, container, without, message):
    await world.node().start(world.system)
    await world.client.create(without)
    await world.create("web", container)
    pod = await world.until("web", because("CreateContainerConfigError"))
    assert pod.status.container_statuses[0].state.waiting.message == message
    patch = (
        {"data": {"k": "v"}, "binaryData": None}
        if isinstance(without, ConfigMap)
        else {"data": {"k": "dg=="}}
    )
    await world.client.patch(type(without), "config", patch)
    await world.running("web")


CLAIM_MISSING = (
    "Unable to attach or mount volumes: unmounted volumes=[data], unattached volumes=[], "
    "failed to process volumes=[data]: error processing PVC default/config: "
    'failed to fetch PVC from API server: persistentvolumeclaims "config" not found'
)
ITEMS = (KeyToPath(key="k", path="k"),)
BOTH = ProjectedVolumeSource(
    sources=(
        VolumeProjection(config_map=ConfigMapProjection(name="config", items=ITEMS)),
        VolumeProjection(secret=SecretProjection(name="other")),
    )
)


@pytest.mark.parametrize(
    ("source", "message", "missing"),
    [
        (
            {"config_map": ConfigMapVolumeSource(name="config")},
            'MountVolume.SetUp failed for volume "data" : configmap "config" not found',
            WITH_KEY,
        ),
        (
            {"secret": SecretVolumeSource(secret_name="config")},
            'MountVolume.SetUp failed for volume "data" : secret "config" not found',
            SECRET_WITH_KEY,
        ),
        (
            {"persistent_volume_claim": PersistentVolumeClaimVolumeSource(claim_name="config")},
            CLAIM_MISSING,
            PersistentVolumeClaim(
                metadata=CONFIG,
                spec=PersistentVolumeClaimSpec(
                    access_modes=("ReadWriteOnce",),
                    resources=VolumeResourceRequirements(requests={"storage": "1Gi"}),
                ),
            ),
        ),
    ],
    ids=["configMap", "secret", "persistentVolumeClaim"],
)
async def test_a_volume_with_a_missing_source_blocks_the_pod(world, source, message, missing):
    await world.node().start(world.system)
    container, volumes = mounted(**source)
    await world.create("web", container, volumes=volumes)
    await world.until("web", because("ContainerCreating"))
    assert await world.events("web") == [("FailedMount", message)]
    await starts_once(world, missing)


async def test_all_missing_sources_of_a_volume_are_reported_together(world):
    await world.node().start(world.system)
    container, volumes = mounted(projected=BOTH)
    await world.create("web", container, volumes=volumes)
    await world.until("web", because("ContainerCreating"))
    await world.client.create(ConfigMap(metadata=CONFIG))
    await world.settle()
    said = [message.partition(" : ")[2] for _, message in await world.events("web")]
    assert said == [
        '[configmap "config" not found, secret "other" not found]',
        '[configmap references non-existent config key: k, secret "other" not found]',
    ]
    await world.client.patch(ConfigMap, "config", {"binaryData": {"k": "dg=="}})
    await starts_once(world, Secret(metadata=ObjectMeta(name="other", namespace="default")))


async def test_a_lasting_problem_is_reported_at_growing_intervals(world):
    await world.node().start(world.system)
    container, volumes = mounted(config_map=ConfigMapVolumeSource(name="config"))
    await world.create("web", container, volumes=volumes)
    await world.until("web", because("ContainerCreating"))
    seen = []
    for _ in range(16):
        await world.advance(0.5)
        await world.broadcaster.flush()
        seen.append(world.broadcaster.written)
    assert len(set(seen)) == 4  # after 0.5, 1.5, 3.5 and 7.5 s


@pytest.mark.parametrize(
    "container",
    [
        variable(config_map_key_ref=ConfigMapKeySelector(name="config", key="k", optional=True)),
        variable(secret_key_ref=SecretKeySelector(name="config", key="k", optional=True)),
        from_all(config_map_ref=ConfigMapEnvSource(name="config", optional=True)),
        from_all(secret_ref=SecretEnvSource(name="config", optional=True)),
    ],
    ids=["configMapKeyRef", "secretKeyRef", "configMapRef", "secretRef"],
)
async def test_optional_sources_may_be_missing(world, container):
    await world.node().start(world.system)
    await world.create("web", container)
    await world.running("web")


async def test_optional_and_unused_volumes_may_lack_their_source(world):
    await world.node().start(world.system)
    container, volumes = mounted(config_map=ConfigMapVolumeSource(name="config", items=ITEMS, optional=True))
    unused = Volume(name="unused", secret=SecretVolumeSource(secret_name="none"))
    await world.create("web", container, volumes=(*volumes, unused))
    await world.running("web")


@pytest.mark.parametrize(
    ("of_pod", "of_container", "starts"),
    [
        ({"run_as_non_root": True, "run_as_user": 0}, {}, False),
        ({"run_as_non_root": True}, {"run_as_user": 0}, False),
        ({"run_as_user": 0}, {"run_as_non_root": True}, False),
        ({"run_as_non_root": True, "run_as_user": 0}, {"run_as_user": 1000}, True),
        ({"run_as_non_root": True, "run_as_user": 0}, {"run_as_non_root": False}, True),
        ({"run_as_non_root": True}, {}, True),
    ],
)
async def test_run_as_non_root_rejects_a_root_container(world, of_pod, of_container, starts):
    await world.node().start(world.system)
    container = Container(name="web", image="web:1", security_context=SecurityContext(**of_container))
    created = await world.create("web", container, security_context=PodSecurityContext(**of_pod))
    if starts:
        await world.running("web")
        return
    pod = await world.until("web", because("CreateContainerConfigError"))
    assert pod.status.container_statuses[0].state.waiting.message == (
        "container's runAsUser breaks non-root policy "
        f'(pod: "web_default({created.metadata.uid})", container: web)'
    )


async def test_pull_policy_never_does_not_pull_an_absent_image(world):
    await world.node().start(world.system)
    container = Container(name="web", image="web:1", image_pull_policy="Never")
    await world.create("web", container, annotations={"image-pull-delay": "1s"})
    pod = await world.until("web", because("ErrImageNeverPull"))
    message = 'Container image "web:1" is not present with pull policy of Never'
    assert pod.status.container_statuses[0].state.waiting.message == message
    assert await world.events("web") == [
        ("ErrImageNeverPull", message),
        ("Failed", "Error: ErrImageNeverPull"),
    ]


@pytest.mark.parametrize(
    ("image", "fault"),
    [
        ("Nginx", "invalid reference format: repository name (library/Nginx) must be lowercase"),
        ("reg.io/My/app:1", "invalid reference format: repository name (My/app) must be lowercase"),
        ("nginx:", "invalid reference format"),
        ("a" * 64, f"invalid repository name ({'a' * 64}), cannot specify 64-byte hexadecimal strings"),
    ],
)
async def test_an_invalid_image_name_is_reported(world, image, fault):
    await world.node().start(world.system)
    await world.create("web", Container(name="web", image=image))
    pod = await world.until("web", because("InvalidImageName"))
    message = f'Failed to apply default image tag "{image}": couldn\'t parse image name "{image}": {fault}'
    assert pod.status.container_statuses[0].state.waiting.message == message
    assert await world.events("web") == [("InspectFailed", message), ("Failed", "Error: InvalidImageName")]
    await world.client.patch(Pod, "web", {"spec": {"containers": [{"name": "web", "image": "web:1"}]}})
    await world.running("web")


async def test_a_waiting_pod_needs_no_task_and_leaves_no_watch(world):
    node = world.node()
    await node.start(world.system)
    for name in ("web", "other"):
        await world.create(name, variable(secret_key_ref=SECRET_REF))
        await world.until(name, because("CreateContainerConfigError"))
    objects = world.kubelet(node)._state.objects
    assert len(objects._waits) == 1
    for name in ("web", "other"):
        await world.client.delete(Pod, name)
        await world.client.wait_for_deletion(Pod, name, timeout=5)
    assert not objects._waits
