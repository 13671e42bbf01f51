"""The benchmarks of `kube bench`. `harness.py` describes the structure of a benchmark."""
