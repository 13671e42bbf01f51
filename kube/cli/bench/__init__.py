"""``kube bench``. It never imports the project's own benchmarks, which only run in worker processes."""
