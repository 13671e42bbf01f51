"""The command of release 0.2.0: ``python -m benchmarks.compare CHECKOUT NAME [--rounds N] ...``."""

import subprocess
import sys

from kube.bench.processes import KUBE

if __name__ == "__main__":
    arguments = ["--turns" if each == "--rounds" else each for each in sys.argv[1:]]
    sys.exit(subprocess.call([*KUBE, "bench", "--turns=10", "--against", *arguments]))
