"""Shortens the messages of other programs, such as the kubelet's."""

__all__ = ["shortened"]


def shortened(text: str, length: int) -> str:
    """Return a text with at most `length` characters. Cut the middle: a chain of errors ends with its cause."""
    if len(text) <= length:
        return text
    head = (length - 1) // 2
    tail = length - 1 - head
    return f"{text[:head]}…{text[len(text) - tail :]}"
