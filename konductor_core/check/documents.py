"""The YAML documents of manifests, and the lines that messages about them point to.

An *anchor* is a text by which a line is found, such as the name of an annotation. Any part of a document may be
malformed, so the functions that read a part return an empty value or a default in that case.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from functools import lru_cache
from itertools import islice, pairwise
from typing import TYPE_CHECKING, Any, Final

import yaml

from konductor_core.models.document_limits import ValueBudget
from konductor_core.models.documents import load_yaml
from konductor_core.values.guests import SHARED_WITH
from konductor_core.values.identity import GROUP

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence


__all__ = [
    "Document",
    "Json",
    "Path",
    "annotations_of",
    "items_in",
    "list_in",
    "mapping_in",
    "split_documents",
    "split_files",
    "whole_in",
]

Json = Mapping[str, Any]
Path = tuple[str | int, ...]
"""The keys and indexes that lead to a value in a document."""

_FIELD_IN_MESSAGE: Final = re.compile(
    r"(?<=annotation )[-\w./]+"
    r"|[-\w.]+\.\w+/[-\w]+"  # an annotation or a label with its domain
    r"|(?<=spec\.)\w+\b(?!\.\w|:)"
    r"|\b[a-z]+[A-Z]\w+"  # a field such as activeDeadlineSeconds
)
_LINE: Final = re.compile(r"(?!\Z)[^\n\r\x85\u2028\u2029]*(?:\r\n|.)?", re.DOTALL)
"""Matches a line of YAML with its line break."""
_MAX_PARSED_CHARS: Final = 2**18
"""The longest document that is parsed again to find a line. A longer one is only searched, to save memory."""


@dataclass(frozen=True, slots=True)
class Document:
    """One document of a file, and the lines from its first to the next document."""

    body: Json
    source: str
    """The name of the file."""
    line: int
    """The number of the document's first line in the file."""
    text: str = ""
    """The document's lines. Empty if they are not known."""
    template: Path = ()
    """Where the pod template is that findings are about. A document may have several."""

    @property
    def id(self) -> str:
        """The kind and the name: `job/extract`."""
        metadata = mapping_in(self.body, "metadata")
        return f"{self.body.get('kind')}/{metadata.get('name') or metadata.get('generateName')}".lower()

    @property
    def is_generated(self) -> bool:
        """True if the API server makes up the name."""
        return not mapping_in(self.body, "metadata").get("name")

    @property
    def namespace(self) -> str:
        """The namespace that the document is in, empty if it does not say."""
        return str(mapping_in(self.body, "metadata").get("namespace") or "")

    @property
    def annotations(self) -> Json:
        """The document's own annotations."""
        return annotations_of(self.body)

    @property
    def spec(self) -> Json:
        """The document's spec, empty if that is malformed."""
        return mapping_in(self.body, "spec")

    @property
    def declares(self) -> str:
        """The name of a Namespace, empty for another document."""
        is_namespace = (self.body.get("apiVersion"), self.body.get("kind")) == ("v1", "Namespace")
        return str(mapping_in(self.body, "metadata").get("name") or "") if is_namespace else ""

    @property
    def shared_with(self) -> str | None:
        """The namespaces that a Namespace shares its locks with, as written. None without the annotation."""
        guests = self.annotations.get(SHARED_WITH)
        return None if guests is None else str(guests)

    def listed(self, annotation: str) -> set[str]:
        """Return the words in one of the document's own annotations."""
        return set(re.split(r"[,\s]+", str(self.annotations.get(annotation, "")))) - {""}

    def warning(self, anchor: str, text: str) -> str:
        """Return a warning with the place of the text `anchor`."""
        return f"{self.source}:{self.line_of(anchor)}: warning: {text}"

    def anchor_in(self, message: str) -> str:
        """Return the first annotation, label or field of the document that a message of the webhook names."""
        text = self.text
        own = [name for name in _annotation_offsets(text, self.template) if name.startswith(f"{GROUP}/")]
        return next((anchor for anchor in (*_FIELD_IN_MESSAGE.findall(message), *own) if anchor in text), "apiVersion")

    def line_of(self, *anchors: str) -> int:
        """Return the line of the template's annotation that the first anchor names.

        Else return the first line with all these anchors, else with the last one, else where the document begins.
        """
        offset = _annotation_offsets(self.text, self.template).get(anchors[0]) if anchors else None
        if offset is not None:
            return self.line + offset
        patterns = [re.compile(rf"(?<![-\w.]){re.escape(anchor)}(?![-\w])") for anchor in anchors]
        for wanted in (patterns, patterns[-1:]):
            for number, line in enumerate(map(re.Match.group, _LINE.finditer(self.text)), self.line):
                if not line.lstrip().startswith("#") and all(pattern.search(line) for pattern in wanted):
                    return number
        return self.line


@lru_cache(maxsize=16)
def _annotation_offsets(text: str, template: Path) -> dict[str, int]:
    """Return the index of the line of each annotation of a template; none if the text is no document alone."""
    if len(text) > _MAX_PARSED_CHARS:
        return {}
    try:
        node = next(yaml.compose_all(text, getattr(yaml, "CSafeLoader", yaml.SafeLoader)))
        if isinstance(node, yaml.SequenceNode):  # an item of a List
            node = node.value[0]
        for step in (*template, "metadata", "annotations"):
            node = node.value[step] if isinstance(step, int) else {key.value: value for key, value in node.value}[step]
        return {key.value: key.start_mark.line for key, _ in node.value}
    except yaml.YAMLError, StopIteration, LookupError, TypeError, ValueError, AttributeError:
        return {}


def split_files(files: Iterable[tuple[str, str]]) -> list[Document]:
    """Return the documents of all files of a command, each given by its name and its text. Raises `InvalidInput`."""
    budget = ValueBudget()
    return [document for source, text in files for document in split_documents(text, source, budget)]


def split_documents(text: str, source: str, budget: ValueBudget | None = None) -> list[Document]:
    """Return the documents of a file with their places. Raises `InvalidInput` as `load_yaml` does."""
    documents = load_yaml(text, source, budget)
    first_lines = sorted({line for _, line in documents})
    starts = list(_offsets_of_lines(text, first_lines))
    spans = dict(zip(first_lines, pairwise([*starts, len(text)]), strict=True))
    # Documents that begin in one line, as the items of a List in JSON do, leave the text to the last of them.
    last_in_line = {line: index for index, (_, line) in enumerate(documents)}
    return [
        Document(body, source, line, text[slice(*spans[line])] if last_in_line[line] == index else "")
        for index, (body, line) in enumerate(documents)
    ]


def _offsets_of_lines(text: str, numbers: Iterable[int]) -> Iterator[int]:
    """Yield the offset at which each of these lines begins. `numbers` ascend, and the first line is 1."""
    lines = _LINE.finditer(text)
    previous = 0
    for number in numbers:
        line = next(islice(lines, number - previous - 1, None), None)
        yield line.start() if line else len(text)
        previous = number


def whole_in(parent: Json, key: str, otherwise: int) -> int:
    """Return a whole number of a document, or `otherwise`."""
    value = parent.get(key)
    return value if isinstance(value, int) and not isinstance(value, bool) and value >= 0 else otherwise


def mapping_in(parent: Json, key: str) -> Json:
    """Return a mapping of a document; an empty one if that is malformed."""
    value = parent.get(key)
    return value if isinstance(value, Mapping) else {}


def annotations_of(body: Json) -> Json:
    """Return the annotations of a document or a template."""
    return mapping_in(mapping_in(body, "metadata"), "annotations")


def list_in(parent: Json, key: str) -> Sequence[Any]:
    """Return a list of a document; an empty one if that is malformed."""
    value = parent.get(key)
    return value if isinstance(value, list) else []


def items_in(parent: Json, key: str) -> list[Json]:
    """Return the mappings in a list of a document."""
    return [item for item in list_in(parent, key) if isinstance(item, Mapping)]
