"""The volume plugins. A new volume type needs a module here and an entry in ``registry``."""
