"""Tables of the pages name what the code has, no less and no more."""

import re

from konductor_core import errors
from konductor_core.errors import KonductorError
from konductor_core.settings.config import DEFAULT_URL, IN_CLUSTER_URL, SOURCES, Settings
from konductor_core.settings.redis_url import IGNORED, OPTIONS
from konductor_core.values.durations import to_text
from tests.docs.blocks import ROOT
from tests.docs.tables import LUA, REDIS, rows, words

LIBRARY = (ROOT / "docs/library.md").read_text(encoding="utf-8")


def test_each_error_has_a_base_on_the_page_with_its_exit_code() -> None:
    shown = {getattr(errors, words(row[0])[0]): int(row[2]) for row in rows(LIBRARY, "Errors")}
    classes = [each for each in vars(errors).values() if isinstance(each, type) and issubclass(each, KonductorError)]
    for error in set(classes) - {KonductorError, errors.Unreadable}:
        assert {code for base, code in shown.items() if issubclass(error, base)} == {error.exit_code}, error


def test_the_settings_are_all_there_with_their_variables_and_defaults() -> None:
    shown = {words(row[0])[0]: (words(row[1]), row[2]) for row in rows(LIBRARY, "Settings")}
    dashed = {name.removesuffix("_ms").replace("_", "-"): name for name in SOURCES}
    assert {name: variables for name, (variables, _) in shown.items()} == {
        name: SOURCES[field][0].split() for name, field in dashed.items()
    }
    for name, field in dashed.items():
        default = Settings._field_defaults.get(field)
        if isinstance(default, (int, str)) and not isinstance(default, bool):
            assert f"`{to_text(default) if field.endswith('_ms') else default}`" in shown[name][1], name  # type: ignore[arg-type]
    assert f"`{DEFAULT_URL}`; inside a cluster `{IN_CLUSTER_URL}`" in shown["redis-url"][1]


def test_the_page_names_every_kind_of_event_that_scripts_record() -> None:
    shown = {word for row in rows(REDIS, "History") for word in words(row[0])}
    literal = set(re.findall(r"record\([\w.]+, '([a-z-]+)'", LUA)) | set(re.findall(r"write\(.*, '([a-z]+)'\)", LUA))
    by_argument = {"released", "force-released", "timeout", "cancelled", "closed", "waiting", "abandoned"}
    assert shown == literal | by_argument


def test_every_option_of_a_url_is_on_the_page_and_no_other():
    page = (ROOT / "docs/deployments.md").read_text(encoding="utf-8")
    shown = [word for row in rows(page, "Options in a URL") for word in words(row[0])]
    assert sorted(shown) == sorted([*OPTIONS, *IGNORED])
