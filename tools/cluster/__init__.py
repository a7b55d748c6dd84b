"""`make test-cluster`: the tests of tests/e2e, with the images of this checkout, on a real cluster."""
