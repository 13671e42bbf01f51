"""Volumes for containers that have real files. Each volume type has a module in ``plugins``."""
