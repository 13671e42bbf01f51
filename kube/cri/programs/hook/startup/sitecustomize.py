"""Installs the hook, and then runs the ``sitecustomize`` that this one hides. Every version of Python can parse it."""

import os
import sys

_directory = os.path.dirname(os.path.abspath(__file__))
sys.path[:] = [each for each in sys.path if os.path.abspath(each) != _directory]

if sys.hexversion < 0x03090000:
    sys.stderr.write("kube-actors: the names of Services resolve only in Python 3.9 or later\n")
elif "KUBE_HOOK" in os.environ and "_kube_hook" not in sys.modules:
    sys.modules["_kube_hook"] = type(sys)("_kube_hook")
    sys.modules["_kube_hook"].__path__ = [os.path.dirname(_directory)]
    __import__("_kube_hook.install").install.install_hook(_directory)

_own = sys.modules.pop("sitecustomize")
try:
    __import__("sitecustomize")
except ImportError as error:
    if getattr(error, "name", "sitecustomize") != "sitecustomize":
        raise
    sys.modules["sitecustomize"] = _own
