"""A node and its pods as network namespaces, and sockets of this process in each of them.

Each namespace belongs to a process that ends with this one, so nothing is left behind, even after a crash.
"""

import asyncio
import ctypes
import os
import socket
import subprocess
import threading

NEW_NETWORK = 0x4000_0000
PORT = """link add {device} type veth peer name eth0 netns {pid}
link set {device} master bridge up
link set {device} type bridge_slave hairpin on
"""
"""Hairpin mode lets a pod reach itself through a Service."""


class Space:
    """A network namespace. It is a ``kube.proxy.network.NodeNetworkNamespace``."""

    def __init__(self):
        self._holder = subprocess.Popen(
            ["unshare", "--net", "sh", "-c", "echo; exec cat"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
        )
        if not self._holder.stdout.read(1):  # the line comes from inside the namespace
            raise OSError(self._holder.communicate()[1].decode())
        self.pid = self._holder.pid
        self._within = ("nsenter", f"--net=/proc/{self.pid}/ns/net")

    def run(self, *command, stdin=""):
        return subprocess.run(
            [*self._within, *command], input=stdin, check=True, capture_output=True, text=True
        ).stdout

    async def spawn(self, *command, **options):
        return await asyncio.create_subprocess_exec(*self._within, *command, **options)

    async def open_socket(self, family=socket.AF_INET, kind=socket.SOCK_STREAM, protocol=0):
        made = []

        def make():
            """A thread can have a network of its own, which its sockets keep."""
            file = os.open(f"/proc/{self.pid}/ns/net", os.O_RDONLY)
            ctypes.CDLL(None).setns(file, NEW_NETWORK)
            os.close(file)
            made.append(socket.socket(family, kind, protocol))

        thread = threading.Thread(target=make)
        thread.start()
        thread.join()
        made[0].setblocking(False)
        return made[0]

    def close(self):
        self._holder.communicate()


class Node(Space):
    """The pods are connected by a bridge, and a client outside of the cluster by the device ``outside``."""

    def __init__(self, pods=3):
        super().__init__()
        self.pods = []
        self.outside = None
        try:
            self.outside = Space()
            self.run("ip", "-batch", "-", stdin=self._lines())
            self.run("sysctl", "-qw", "net.ipv4.ip_forward=1")
            self._connect(self.outside, "192.0.2.9/24", "192.0.2.1")
            for number in range(2, pods + 2):
                pod = Space()
                self.pods.append(pod)
                self.run("ip", "-batch", "-", stdin=PORT.format(device=f"pod{number}", pid=pod.pid))
                self._connect(pod, f"10.244.0.{number}/24", "10.244.0.1")
        except BaseException:
            self.close()
            raise

    def _lines(self):
        return f"""link set lo up
link add bridge type bridge
addr add 10.244.0.1/24 dev bridge
link set bridge up
link add outside type veth peer name eth0 netns {self.outside.pid}
addr add 192.0.2.1/24 dev outside
link set outside up
route add default via 192.0.2.9
"""

    def _connect(self, space, address, gateway):
        space.run(
            *("ip", "-batch", "-"),
            stdin=f"link set lo up\naddr add {address} dev eth0\nlink set eth0 up\nroute add default via {gateway}\n",
        )

    def close(self):
        for space in (*self.pods, self.outside):
            if space is not None:
                space.close()
        super().close()
