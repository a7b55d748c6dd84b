"""The pages of docs/reference and the JSON schemas, each made from the source of what it describes."""
