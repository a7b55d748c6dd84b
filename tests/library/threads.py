"""Runs a call in another thread."""

from concurrent.futures import ThreadPoolExecutor


def in_a_thread(work):
    with ThreadPoolExecutor() as pool:
        return pool.submit(work).result()
