"""Reads a scenario with its manifests, traces and dumps. ``files`` loads them all."""
