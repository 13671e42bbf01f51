"""Container images: pulling from registries, importing archives, and storing unpacked layers on disk.

``store`` implements the CRI ImageService and provides root file systems. The runtime packages start the
containers.
"""
