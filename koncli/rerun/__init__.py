"""`koncli rerun`: `survey` reads Jobs as `stages`, `plan` chooses among them, and `api` replaces them."""
