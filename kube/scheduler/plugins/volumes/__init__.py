"""The volume plugins (``binding``, ``limits``, ``restrictions`` and ``zone``) and their helpers."""
