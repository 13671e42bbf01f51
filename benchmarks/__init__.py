"""The benchmarks of `kube bench`. `harness.py` says what a benchmark consists of."""
