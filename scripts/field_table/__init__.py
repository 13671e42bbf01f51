"""Writes the table of API fields from checkouts of Kubernetes."""
