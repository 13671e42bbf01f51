"""Conversions between API versions of a kind that share storage. ``convert`` has the dispatch table, and each
kind has its own module.

Versions that only differ in their names need no conversion.
"""
