"""The public surface: what users' programs, scripts and manifests may rely on.

An entry is a subject and one of its items, such as `("koncli barrier wait", "--timeout")`. `make generate` writes the
entries of the present code to tests/releases/surface.txt, so that the diff of a change shows what users gain or lose.
"""
