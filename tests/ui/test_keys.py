"""The pages count all keys of an object, although they read and list only some."""

from konductor_core.flows.reading.namespace_snapshots import KEYS_READ
from konductor_core.values.identity import Kind
from tests.cli.kinds.keyed import keyed, numbered
from tests.ui.serving import expect, serve


def test_an_object_with_many_keys_has_their_number_and_says_that_its_list_is_cut(cli, page):
    count = KEYS_READ + 30
    keyed(cli, Kind.MUTEX, *numbered(count))
    served = serve(cli)
    page.goto(served.page("/etl/mutex/x"))
    keys = page.get_by_role("region", name="Keys")
    expect(keys).to_contain_text("k229")
    expect(keys.locator(".note")).to_have_text(f"and {count - keys.locator('tbody tr').count()} more")
    page.goto(served.page("/etl"))
    expect(page.locator("main")).to_contain_text(f"{count} keys in use")
