"""The chart's values, and the variables of the controller and the webhook."""

import json
import re
from typing import TYPE_CHECKING, Any

import click
import yaml

from konductor_core import __version__
from konductor_core.controller.main import command as controller
from konductor_webhook.main import command as webhook
from tools.deploy import CHART
from tools.reference.markdown import code, page, table
from tools.values_schema import comments

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

__all__ = ["values_page", "variables_page"]

_VARIABLE = re.compile(r" \[([A-Z_]+)\]$")


def values_page() -> str:
    """Return the page of the chart's values."""
    text = (CHART / "values.yaml").read_text(encoding="utf-8")
    values, described = yaml.safe_load(text), comments(text)
    blocks = [
        "Pass these to [Helm](../install.md#install-with-helm) with `--set` or `--values`. It refuses other names."
    ]
    for name, value in values.items():
        about = described[name] if isinstance(value, dict) else ""
        blocks += [f"## {name}", about, table(("Value", "Default", "Description"), _values(name, value, described))]
    return page("Chart values", "deploy/chart/values.yaml", blocks)


def _values(path: str, value: Any, described: Mapping[str, str]) -> Iterator[tuple[str, str, str]]:  # noqa: ANN401 - any value of YAML
    """Yield a row for each value with a comment of its own. A mapping without such values is one value."""
    parts = [name for name in value if described.get(f"{path}.{name}")] if isinstance(value, dict) else []
    if not parts:
        yield code(path), code(json.dumps(value)), described[path]
    for name in value if parts else ():
        yield from _values(f"{path}.{name}", value[name], described)


def variables_page() -> str:
    """Return the page of the two programs' variables and options."""
    introduction = (
        "The chart sets these from [its values](chart-values.md). Add others with `controller.extraEnv` and\n"
        "`webhook.extraEnv`. The controller also takes the [connection settings](../library.md#settings) of\n"
        "the library. An option counts before its variable."
    )
    blocks = [introduction]
    for program in (controller, webhook):
        rows = [
            _variable(option) for option in program.params if isinstance(option, click.Option) and not option.is_flag
        ]
        blocks += [f"## {program.name}", table(("Variable", "Option", "Default", "Description"), rows)]
    return page("Controller and webhook variables", "the options of both programs", blocks)


def _variable(option: click.Option) -> tuple[str, str, str, str]:
    named = _VARIABLE.search(option.help or "")
    text = _VARIABLE.sub("", option.help or "")
    if isinstance(option.type, click.Choice):
        text += f" One of {', '.join(map(code, option.type.choices))}."
    default = str(option.default).replace(__version__, "VERSION") if isinstance(option.default, str | int) else ""
    return code(named[1] if named else ""), code(option.opts[-1]), code(default), text
