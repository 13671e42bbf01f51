"""Executes API verbs (authorization, admission, registry) for both HTTP requests and in-process components.

Callers use ``interface``, which ``verbs`` implements. ``writes`` contains the steps of a write. This package
is independent of HTTP.
"""
