"""The *verbs* that several kinds and commands share: subcommands such as `status` in `koncli mutex status`."""
