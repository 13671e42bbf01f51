"""The built-in admission plugins, with upstream's names. The ``chain`` module defines the order in which they run."""
