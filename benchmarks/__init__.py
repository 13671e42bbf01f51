"""The project's own benchmarks, which `kube bench NAME` runs."""

from benchmarks.measuring_code import share_measuring_code

share_measuring_code()
