"""The driver, its servers and their connections. Each `until` is a deadline in seconds of `boottime()`."""
