"""Uses a CustomResourceDefinition to validate, store and display its custom resources. This package does no
I/O.

- The CRD: ``version_rules``, ``schema_rules``, ``default_rules`` and ``structural`` validate it,
  ``conditions`` accepts its names, and ``served_resources`` builds its entries in the resource table.
- Its objects: ``custom_object`` defines their Struct, and ``objects`` decodes and converts them using
  ``schema``. ``completion`` prunes and defaults them. ``validation``, ``embedded`` and ``list_types``
  validate them.
- Client output: ``columns`` for tables, and ``published`` for OpenAPI.
"""
