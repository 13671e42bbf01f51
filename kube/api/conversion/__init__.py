"""Conversions between API versions of a kind that share storage. ``convert`` has the dispatch table, and each
kind has its own module.

No conversion is needed between API versions that have identical fields.
"""
