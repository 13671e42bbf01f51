"""OpenAPI v3 and v2 documents, derived from the served resources and ``fields.tsv``.

- ``documents`` builds and caches the documents.
- ``operations`` describes each resource's operations.
- ``dialects`` renders operations as v2 or v3.
- ``gnostic`` encodes v2 as protobuf, for older kubectl.
- ``foreign`` adds the types of extension servers.
- ``v2_conversion`` converts an extension server's v2 document to v3.
"""
