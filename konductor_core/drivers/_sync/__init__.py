# Made from konductor_core/drivers/_async/__init__.py by `make generate`: edit that file.
"""The driver, its servers and their connections. Each `until` is a deadline in seconds of `boottime()`."""
