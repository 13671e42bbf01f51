"""OpenAPI v3 and v2 documents, derived from the served resources and ``fields.tsv``.

``documents.OpenAPIDocumentBuilder`` builds and caches the documents. ``operations`` describes the operations
of a resource. ``dialects`` renders them as a v2 or v3 document, which ``gnostic`` encodes as protobuf for
older kubectl. ``foreign`` adds the types of extension servers, and ``v2_conversion`` converts to v3 for
servers that only have v2.
"""
