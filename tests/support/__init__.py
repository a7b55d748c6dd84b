"""Helpers that several folders of tests share: servers, a proxy, independent checkers, clocks."""
