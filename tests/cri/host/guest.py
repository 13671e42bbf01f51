"""A virtual machine with Debian's kernel and cgroup v2, which runs this host's programs.

The processor is emulated, so the host needs no virtualization. The guest has no network device. It sees ``/usr``, Python
and this repository at their usual paths, and can't change them.
"""

import os
import shlex
import shutil
import subprocess
import sys
from base64 import b64encode
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.cri.gate import refuse

KERNEL = Path(os.environ.get("KUBE_TEST_KERNEL", "/"))
"""The folder in which Debian's package ``linux-image-amd64`` is installed, or unpacked and indexed by ``depmod -b``."""
REPOSITORY = Path(__file__).parents[3]
USER = 1000
_END = "the command has ended with "
_QEMU = """
qemu-system-x86_64 -nodefaults -nic none -display none -no-reboot -cpu Nehalem -icount shift=0 -m 2G -device virtio-rng-pci
-initrd initrd -drive file=disk,format=raw,if=virtio,cache=unsafe -serial file:console -serial stdio
-append "console=ttyS0 quiet panic=-1 mitigations=off cryptomgr.notests init_on_alloc=0 norandmaps"
"""
"""NumPy needs more than qemu's default processor has. With ``-icount``, a busy guest's clock counts instructions, so
the tests' time limits hold however slow the emulation is. The options of the kernel save time: for example, qemu
translates a program again whenever it is loaded at another address.
"""
_BOOT = """#!/busybox sh
for module in /*.ko; do /busybox insmod "$module"; done
/busybox mkdir /new
/busybox mount -t devtmpfs dev /dev
/busybox mount -t ext4 /dev/vda /new
number=0
for path in {shared}; do
    /busybox mkdir -p "/new$path"
    /busybox mount -t 9p -o ro,cache=loose,msize=512000 "share$((number += 1))" "/new$path"
done
/busybox mount --move /dev /new/dev
exec /busybox switch_root /new {init}
"""
_INIT = """#!/bin/sh
mkdir /dev/pts /dev/shm
ln -s /proc/self/fd /dev/fd
ln -s fd/0 /dev/stdin
ln -s fd/1 /dev/stdout
ln -s fd/2 /dev/stderr
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t cgroup2 cgroup /sys/fs/cgroup
mount -t devpts pts /dev/pts
mount -t tmpfs shm /dev/shm
ip link set lo up
/serve
"""
_SERVE = f"""#!/bin/sh
exec </dev/ttyS1 >/dev/ttyS1 2>&1
stty raw -echo
echo /modprobe >/proc/sys/kernel/modprobe
/modprobe loop  # a device for the tests
export PATH=/usr/sbin:/usr/bin HOME=/tmp LANG=C.UTF-8
cd "{REPOSITORY}"
echo "{_END}0"
while read -r command; do
    sh -ec "$(echo "$command" | base64 -d)" </dev/null >/output 2>&1
    code=$?
    cat /output
    echo "{_END}$code"
done
"""
_FILES = {
    "init": _INIT,
    "serve": _SERVE,
    "modprobe": f'#!/bin/sh\nexec /sbin/modprobe -d "{KERNEL}" "$@"\n',
    "etc/passwd": f"root:x:0:0::/tmp:/bin/sh\nuser:x:{USER}:{USER}::/tmp:/bin/sh\n",
    "etc/group": f"root:x:0:\nuser:x:{USER}:\n",
    "etc/subuid": "user:100000:65536\n",
    "etc/subgid": "user:100000:65536\n",
    "etc/hosts": "127.0.0.1 localhost\n",
    "etc/resolv.conf": "nameserver 127.0.0.53\n",
    "etc/machine-id": f"{1:032}\n",
    "etc/systemd/system/serve.service": "[Unit]\nDefaultDependencies=no\n[Service]\nExecStart=/serve\n",
}


class Guest:
    def __init__(self, qemu: subprocess.Popen[str], console: Path) -> None:
        self._qemu = qemu
        self._console = console

    def run(self, script: str) -> tuple[int, str]:
        """The exit code and the output of a shell script, which root runs in the repository."""
        print(b64encode(script.encode()).decode(), file=self._qemu.stdin, flush=True)
        return self.answer()

    def answer(self) -> tuple[int, str]:
        output = ""
        for line in self._qemu.stdout:
            text, end, code = line.partition(_END)
            output += text
            if end:
                return int(code), output
        raise AssertionError(f"the guest has ended: {output}{self._console.read_text()}")


@contextmanager
def booted(folder: Path, *, systemd: bool) -> Iterator[Guest]:
    for program in ("qemu-system-x86_64", "busybox", "modprobe", "mkfs.ext4", "systemctl"):
        shutil.which(program) or refuse(f"{program} is not installed")
    kernel = max(KERNEL.glob("boot/vmlinuz-*"), default=None) or refuse(f"{KERNEL} has no kernel in boot")
    wanted = {
        Path(each) for each in ("/usr", sys.base_prefix, sys.prefix, REPOSITORY, KERNEL / "lib/modules")
    }
    wanted = {each.resolve() for each in wanted}
    shared = [each for each in wanted if wanted.isdisjoint(each.parents)]
    init = "/lib/systemd/systemd --unit=serve.service" if systemd else "/init"
    _write_initrd(
        folder,
        kernel.name.removeprefix("vmlinuz-"),
        _BOOT.format(shared=" ".join(map(str, shared)), init=init),
    )
    _write_disk(folder)
    command = [*shlex.split(_QEMU), "-kernel", str(kernel)]
    for number, path in enumerate(shared, 1):
        options = "security_model=none,readonly=on,multidevs=remap"
        command += ["-virtfs", f"local,path={path},mount_tag=share{number},{options}"]
    with subprocess.Popen(
        command, cwd=folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as qemu:
        try:
            guest = Guest(qemu, folder / "console")
            guest.answer()
            yield guest
        finally:
            qemu.kill()


def _write_initrd(folder: Path, version: str, script: str) -> None:
    """With the modules that are needed to reach the others."""
    needed = ("virtio_pci", "virtio_blk", "virtio_rng", "crc32c_generic", "ext4", "9pnet_virtio", "9p")
    found = subprocess.check_output(["modprobe", "-d", KERNEL, "-S", version, "-Da", *needed], text=True)
    modules = dict.fromkeys(line.split()[1] for line in found.splitlines() if line.startswith("insmod"))
    files = folder / "boot"
    (files / "dev").mkdir(parents=True)
    for number, module in enumerate(modules):
        shutil.copy(module, files / f"{number:02}.ko")
    shutil.copy(shutil.which("busybox"), files)
    (files / "init").write_text(script)
    (files / "init").chmod(0o755)
    subprocess.run("find . | busybox cpio -o -H newc >../initrd", shell=True, cwd=files, check=True)


def _write_disk(folder: Path) -> None:
    files = folder / "root"
    for name in ("dev", "proc", "sys", "run", "tmp", "mnt", "var/lib", "etc/systemd/system"):
        (files / name).mkdir(parents=True)
    (files / "tmp").chmod(0o1777)
    for name in ("bin", "sbin", "lib", "lib64"):
        (files / name).symlink_to(f"usr/{name}")
    (files / "var/run").symlink_to("/run")
    for name, text in _FILES.items():
        (files / name).write_text(text)
        (files / name).chmod(0o755 if text.startswith("#!") else 0o644)
    subprocess.run(
        ["cp", "-a", "/etc/alternatives", "/etc/ld.so.cache", "/etc/protocols", files / "etc"], check=True
    )
    subprocess.run(["mkfs.ext4", "-q", "-O", "^has_journal", "-d", files, folder / "disk", "2G"], check=True)
