"""The random numbers for the library's pauses and its choice of servers."""

from random import SystemRandom
from typing import Final

JITTER: Final = SystemRandom()
"""A generator apart from the module `random`, which has one state for the whole program.

A renewal in the background must not change the sequence that a program has seeded, and replicas with the same seed must
not retry in step.
"""
