"""Reads manifests and workload files, and decides what a run creates. Nothing here talks to a cluster."""
