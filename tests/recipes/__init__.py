"""The recipes of docs/recipes, taken from their pages and run with their tools: `make test-recipes`."""
