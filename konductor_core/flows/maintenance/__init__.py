"""Flows of the controller: its notes in Redis, its work for ended pods, and the restore."""
