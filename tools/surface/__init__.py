"""The public surface: what users' programs, scripts and manifests may rely on.

An entry is a subject and one of its items, such as `("koncli barrier wait", "--timeout")`. `make generate` adds the
entries of the present code to tests/releases/surface.txt and removes none. A test fails if one of them has gone.
"""
