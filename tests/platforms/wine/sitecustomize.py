"""The part of ``.ci/wine`` that runs at the start of each Python process."""

import _winapi
import ctypes
import os
import socket
import threading

import python315

ERROR_PRIVILEGE_NOT_HELD = 1314
WAKEUP_LOCK = threading.RLock()


def refuse_symlink(*arguments, **keywords):
    """Windows does this for an ordinary user. Wine reports success, but creates nothing."""
    raise ctypes.WinError(ERROR_PRIVILEGE_NOT_HELD)


def send(self, data, flags=0, /):
    """Wine 8 fails a non-blocking send while another thread is sending. asyncio takes that for a full buffer, and
    drops the byte that would have woken its event loop.
    """
    if data != b"\0" or self.getblocking():
        return socket.SocketType.send(self, data, flags)
    with WAKEUP_LOCK:
        return socket.SocketType.send(self, data, flags)


python315.install()
os.symlink = refuse_symlink
socket.socket.send = send
del _winapi.CopyFile2  # Wine 8 lacks it, and shutil works without it
