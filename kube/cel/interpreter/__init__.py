"""Compiles a type-checked syntax tree to Python closures."""
