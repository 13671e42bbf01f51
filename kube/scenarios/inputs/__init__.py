"""Reads a scenario with its manifests, traces and cluster dumps. The entry point is in ``files``."""
