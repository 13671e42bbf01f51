"""Cuts the power by copying a loop device's image, which lacks what is only in the page cache.

Run it as root, in an empty directory and a private mount namespace.
"""

import asyncio
import subprocess
from pathlib import Path
from unittest.mock import patch

from kube import Cluster
from kube.base.private_files import write_owner_only_file
from kube.cluster import programs

NAMES = ("a", "b")


def run(command):
    subprocess.run(command.split(), check=True)


def cut_power(name):
    run(f"cp --sparse=always disk {name}")


def build_manifests(name):
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
    pod = {
        "restartPolicy": "Never",
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": name}}],
        "containers": [
            {"name": "main", "image": "work", "volumeMounts": [{"name": "data", "mountPath": "/data"}]}
        ],
    }
    return [
        {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, "spec": spec}
        for kind, spec in (("PersistentVolumeClaim", claim), ("Pod", pod))
    ]


async def work(pod):
    pod.log(f"hello from {pod.name}")


async def run_pods():
    record = programs.record_volume_use

    async def cut_and_record(store, directory):
        cut_power(f"volume-{directory[-1]}")
        await record(store, directory)

    with patch.object(programs, "record_volume_use", cut_and_record):
        async with Cluster(data_dir="mnt/data", programs={"work": work}) as cluster:
            for name in NAMES:
                await cluster.client.apply(build_manifests(name))
                await cluster.client.wait_for("pod", name, "Succeeded", timeout=300)
                await cluster.settled(0.1, timeout=300)  # a copy is not atomic
                cut_power(f"log-{name}")


async def read_log(name):
    async with Cluster(data_dir="mnt/data", programs={"work": work}) as cluster:
        return await cluster.client.logs(name)


def reboot(image):
    run("umount mnt")
    run(f"mount -o loop {image} mnt")


def main():
    Path("mnt").mkdir()
    run("mkfs.ext4 -q -b 4096 disk 32M")
    run("mount -o loop,commit=600 disk mnt")
    asyncio.run(run_pods())
    write_owner_only_file(Path("mnt/key"), b"saved")
    cut_power("key")
    reboot("key")
    found = {"key": Path("mnt/key").exists() and Path("mnt/key").read_bytes() == b"saved"}
    for name in NAMES:
        reboot(f"volume-{name}")
        found[f"volume {name}"] = any(Path("mnt/data/nodes/persistent_volumes").glob(f"pvc-*_{name}"))
    assert all(found.values()), found
    for name in NAMES:
        reboot(f"log-{name}")
        assert asyncio.run(read_log(name)) == f"hello from {name}\n"


if __name__ == "__main__":
    main()
