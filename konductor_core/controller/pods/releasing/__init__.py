"""The release of what ended pods still hold."""
