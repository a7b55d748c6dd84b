"""The driver, its servers and their connections. Each `until` is a deadline by the boot clock."""
