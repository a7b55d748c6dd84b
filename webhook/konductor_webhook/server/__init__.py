"""The HTTP servers, their certificate, and the configurations by which the API server calls them."""
