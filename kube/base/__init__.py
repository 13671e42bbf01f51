"""Utilities for all layers: clocks, randomness, causes, task ownership, backoff, logging, metrics and the
version.

These modules know nothing about Kubernetes and import no other package of the project.
"""
