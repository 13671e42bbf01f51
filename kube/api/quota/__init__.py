"""Computes ResourceQuota usage, for both the admission plugin and the controller."""
