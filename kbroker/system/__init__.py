"""The calls that differ between Linux, macOS and Windows: files, processes and sockets.

Each interface has one implementation for each system, which is chosen once, at import. This
package imports nothing else of kbroker, and no other package asks which system it runs on.
"""
