"""Evaluates the conditions of Gates and of `wait-for`, and finds dependency cycles among Gates. Does no I/O."""
