"""Per-container logic: environment, limits, privileges, probes, hooks, logs and status."""
