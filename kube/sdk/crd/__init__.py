"""Generates a CustomResourceDefinition from a ``CustomResource`` class."""
