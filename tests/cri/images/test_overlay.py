"""Layers as the kernel's overlayfs shows them."""

from tests.cri.images.building import Built, entry, folder, layer, push

BASE = layer(
    folder("tmp", 0o1777),
    folder("home", 0o750, uid=1000),
    folder("home/me", 0o700, uid=1000, gid=100),
    entry("home/me/old"),
    folder("etc"),
    entry("etc/a"),
    folder("gone", 0o700),
)
UPPER = layer(entry("tmp/file"), entry("home/me/new"), entry("etc/.wh.a"), entry("etc/b"), entry(".wh.gone"))
TOP = layer(entry("gone/again"), entry("home/me/.wh..wh..opq"), entry("home/me/only"))


async def mounted(machine, store, name):
    """Mode, owner, group and path of each file."""
    root = await store.acquire_rootfs(name)
    layers = ":".join(map(str, root.layers))
    await machine.run("mount", "-t", "overlay", "none", "-o", f"lowerdir={layers}", "/mnt")
    found = await machine.run("find", "/mnt", "-mindepth", "1", "-printf", "%m %U %G %P\n")
    await machine.run("umount", "/mnt")
    return sorted(found.decode().splitlines())


async def test_whiteouts_hide_and_folders_keep_their_attributes(front, store, machine):
    await push(front.registry, "overlay", Built(BASE, UPPER), "1")
    await push(front.registry, "overlay", Built(BASE, UPPER, TOP), "2")
    await store.pull(f"{front.address}/overlay:1")
    await store.pull(f"{front.address}/overlay:2")
    assert await mounted(machine, store, f"{front.address}/overlay:1") == [
        "1777 0 0 tmp",
        "644 0 0 etc/b",
        "644 0 0 home/me/new",
        "644 0 0 home/me/old",
        "644 0 0 tmp/file",
        "700 1000 100 home/me",
        "750 1000 0 home",
        "755 0 0 etc",
    ]
    assert await mounted(machine, store, f"{front.address}/overlay:2") == [
        "1777 0 0 tmp",
        "644 0 0 etc/b",
        "644 0 0 gone/again",
        "644 0 0 home/me/only",
        "644 0 0 tmp/file",
        "700 1000 100 home/me",
        "750 1000 0 home",
        "755 0 0 etc",
        "755 0 0 gone",
    ]
