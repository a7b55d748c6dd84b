"""Makes Konductor's TLS clients accept the certificates that kubectl and redis-cli accept.

A default TLS context has the flag `VERIFY_X509_STRICT`. That flag refuses certificates that lack
extensions which RFC 5280 asks for, such as key identifiers or a key usage. The CAs of older EKS and MicroK8s clusters
and the certificates of Memorystore lack them, and their users cannot replace them. So every client of Redis and of the
Kubernetes API does without the flag. The chain, the dates and the host name are still verified.
"""

import ssl
from typing import Final

__all__ = ["STRICT_FLAG", "accept_older_certificates"]

STRICT_FLAG: Final = ssl.VERIFY_X509_STRICT


def accept_older_certificates(context: ssl.SSLContext) -> None:
    """Turn off the strict flag of a client's context. No code outside Konductor may use that context."""
    context.verify_flags &= ~STRICT_FLAG
