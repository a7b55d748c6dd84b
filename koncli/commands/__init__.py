"""The commands that do not belong to one kind, such as `koncli get` and `koncli exec`.

A command's docstring is its help text. Slow imports stand inside the functions, so that `--help` and shell completion
stay quick.
"""
