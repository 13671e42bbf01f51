"""The benchmarks of `kube bench`. `harness.py` describes the structure of a benchmark."""

from benchmarks.earlier_releases import adapt_to_installed_release

adapt_to_installed_release()
