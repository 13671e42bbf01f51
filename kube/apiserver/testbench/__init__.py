"""Test helpers for a running cluster: fault injection, waiting for it to settle, and HTTP routes for both. A
normal start does not import this package.
"""
