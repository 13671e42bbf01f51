"""Refuses symlinks as Windows does for an ordinary user. Wine reports success, but creates nothing."""

import ctypes
import os

ERROR_PRIVILEGE_NOT_HELD = 1314


def refuse_symlink(*arguments, **keywords):
    raise ctypes.WinError(ERROR_PRIVILEGE_NOT_HELD)


os.symlink = refuse_symlink
