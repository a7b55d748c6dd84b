"""Which server has a key, and which connections lead there. These modules do no I/O with Redis."""
