"""The part of ``.ci/wine`` that runs at the start of each Python process."""

import _winapi
import ctypes
import os

ERROR_PRIVILEGE_NOT_HELD = 1314


def refuse_symlink(*arguments, **keywords):
    """Windows does this for an ordinary user. Wine reports success, but creates nothing."""
    raise ctypes.WinError(ERROR_PRIVILEGE_NOT_HELD)


os.symlink = refuse_symlink
del _winapi.CopyFile2  # Wine 8 lacks it, and shutil works without it
