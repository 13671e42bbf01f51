"""The project's own benchmarks, which `kube bench NAME` runs."""

from benchmarks.earlier_releases import adapt_to_installed_release

adapt_to_installed_release()
