"""The file format of bbolt, etcd's database (go.etcd.io/bbolt): the page layout, a reader and a bulk writer.

These modules do no I/O. They have no transactions and never modify a file in place.
"""
