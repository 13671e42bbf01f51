"""Executes API requests from both HTTP clients and in-process components: it authorizes them, runs admission
and calls the registry. This package is independent of HTTP.

Callers use the ``interface`` module, which the ``verbs`` module implements. The ``writes`` module contains
the steps of a write.
"""
