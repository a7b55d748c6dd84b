"""The library of Redis Functions: the headers of its files, its contents, and what no function may do."""

import re
from collections import Counter
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
from redis import ResponseError

from konductor_core.storage.library import NAME, OPERATIONS
from konductor_core.storage.source import read_source
from konductor_core.values import durations
from tests.lua.bytecode import compile_lua
from tools.lua_library import build

if TYPE_CHECKING:
    import redis

LUA = Path(__file__).resolve().parents[2] / "lua"
FILES = sorted(path.relative_to(LUA).as_posix() for path in LUA.rglob("*.lua"))
LINE_LENGTH = 120
BODY = read_source().partition("\n")[2]
"""The library without its first line, which is not Lua."""

# Numbers of 14 digits and more: moments in ms, tokens and epochs in µs, places in a queue.
LARGE = (
    r"(?:NOW|NOW_US|moment|ends|expiry|deadline|\w+_(?:at|until|ends|expiry)|(?:former|listed|first|last|earliest)_end|"
    r"last_told|first_offer|first_unchecked|first_slot_resumes|waits_since|stored_time|deleted_epoch|parent_token|"
    r"object\.(?:token|calm|watched|expiry_before)|(?:request|stored|old|known)\.(?:seq|since|aged)|"
    r"(?:score_of|moment_\w+|next_moment|\w+_(?:at|start|expiry)|end_of_pause|deadline|\w*number)\([^()]*\))"
)

FORBIDDEN = {
    "tostring rounds large numbers": r"tostring\((?!ARGV\[i\]\))",
    "'..' rounds large numbers, use text()": rf"(?:\.\.\s*{LARGE}(?![\w.(])|(?<![\w.]){LARGE}\s*\.\.)",
    "cjson rounds large numbers": r"\bcjson\b",
    "Redis 7.0 has no TTL on fields": r"\bHP?EXPIRE|\bHP?TTL|\bHPERSIST",
    "no walk over the keyspace": r"call\('(?:KEYS|[SHZ]?SCAN|RANDOMKEY|FLUSH\w+)'",
    "a publish that an ACL forbids must not stop a function": r"call\('PUBLISH'",
    "`call` and `try` know if the server is full": r"redis\.p?call\((?!command, \.\.\.\))",
    "the server's clock is read once": r"call\('TIME'\)(?!\n)",
    "a function decides by the server's time alone": r"\bos\.|math\.random",
}


def text_of(file: str) -> str:
    return (LUA / file).read_text(encoding="utf-8")


def code_of(file: str) -> str:
    """Return the file without its comments."""
    return re.sub(r"--.*", "", text_of(file))


def header_of(name: str) -> dict[str, list[str]]:
    """Return the header's lines by their word."""
    found: dict[str, list[str]] = {}
    for word, rest in re.findall(r"^-- ([A-Z]+):[ ]?(.*)$", text_of(f"{name}.lua"), re.MULTILINE):
        found.setdefault(word, []).append(rest)
    return found


def has_a_complete_header(name: str) -> bool:
    header = header_of(name)
    return (
        set(header) == {"KEY", "ARGV", "REPLY", "GUARANTEE"}
        and [len(header[word]) for word in ("KEY", "ARGV", "GUARANTEE")] == [1, 1, 1]
        and header["REPLY"][0].split()[:2] == ["code", "next_change_ms"]
    )


def test_every_operation_has_a_header_with_key_arguments_reply_and_guarantee() -> None:
    assert [name for name in OPERATIONS if not has_a_complete_header(name)] == []


def test_every_operation_starts_with_what_it_is_for_and_registers_itself() -> None:
    texts = {name: text_of(f"{name}.lua") for name in OPERATIONS}
    assert [name for name, text in texts.items() if not re.match(r"-- [A-Z].+?\.\n-- KEY:", text, re.DOTALL)] == []
    registration = re.compile(r"^operation\('(\w+)', (?:FREES|GROWS), function\(\)$", re.MULTILINE)
    assert [name for name, text in texts.items() if registration.findall(text) != [name]] == []


def test_the_names_of_reply_codes_are_replaced_by_the_codes() -> None:
    _, source = build(files_of(library="return {NOT_HELD, 'OPENED', OPEN}\n"))
    assert source.endswith("\nreturn {'not-held', 'OPENED', 'open'}\n")


def test_the_durations_of_the_functions_are_those_of_the_library() -> None:
    found = dict(re.findall(r"^local ([A-Z_]+) = (\d+)$", read_source().partition("\nlocal call")[0], re.MULTILINE))
    assert found
    assert found == {name: str(getattr(durations, name)) for name in found}


def test_every_file_is_in_the_contents_once() -> None:
    listed = re.findall(r"^--@(?:include|prelude) (\S+)$", text_of("library.lua"), re.MULTILINE)
    assert sorted(f"{name}.lua" for name in (*listed, "library")) == FILES


def test_the_library_loads_on_every_server(backend: redis.Redis) -> None:
    backend.function_load(read_source(), replace=True)
    assert len(backend.function_list(library=NAME)) == 1


# --------------------------------------------------------------- what is in them


@pytest.mark.parametrize("reason", FORBIDDEN)
def test_no_function_does_what_is_forbidden(reason: str) -> None:
    for file in FILES:
        assert not re.findall(FORBIDDEN[reason], code_of(file), re.MULTILINE), f"{file}: {reason}"


@pytest.mark.parametrize(
    "bad",
    [
        "wake(id, 'arm ' .. moment)",
        "wake(id, NOW .. ' ')",
        "local s = 'x' .. object.token",
        "record('seq=' .. request.seq .. ' ')",
        "local s = 'granted ' .. granted_at",
        "local s = tostring(NOW)",
        "call('PUBLISH', 'x', 'y')",
        "redis.call('GET', 'x')",
        "return cjson.encode(x)",
        "call('SCAN', 0)",
    ],
)
def test_what_is_forbidden_is_found(bad: str) -> None:
    assert any(re.search(pattern, bad, re.MULTILINE) for pattern in FORBIDDEN.values())


@pytest.mark.parametrize(
    "good",
    [
        "wake(id, 'arm ' .. text(until_moment(moment)))",
        "record('seq=' .. text(request.seq))",
        "try('PUBLISH', object.meta .. ':state', message)",
        "local key = object.meta .. ':lease:' .. holder",
        "error('got ' .. tostring(ARGV[i]))",
    ],
)
def test_what_is_allowed_is_not_found(good: str) -> None:
    assert not any(re.search(pattern, good, re.MULTILINE) for pattern in FORBIDDEN.values())


def test_the_library_makes_no_global_and_knows_only_redis_and_plain_lua() -> None:
    allowed = {"redis", "string", "table", "math", "ipairs", "pairs", "tonumber", "tostring", "unpack", "error"}
    allowed |= {"type", "pcall"}
    for function in compile_lua(BODY).everything():
        assert function.writes == set()
        assert function.reads <= allowed


def test_a_global_is_found() -> None:
    leaky = compile_lua("local a = 1\nlocal function f() b = a; return c end\nreturn f()")
    assert [(each.writes, each.reads) for each in leaky.everything()] == [(set(), set()), ({"b"}, {"c"})]


def test_only_variables_that_every_call_begins_with_are_ever_changed() -> None:
    """A library's variables survive a call, also a failed one."""
    changed = set().union(*(function.changes() for function in compile_lua(BODY).inner))
    begun = re.search(
        r"function set_clock.+?function begin_call.+?^end", code_of("lib/base.lua"), re.DOTALL | re.MULTILINE
    )
    assert begun
    builtins = {"ipairs", "math", "pairs", "string", "tonumber", "unpack"}  # they get the same values in any call
    for name in changed - builtins - {"call", "try"}:  # `provide` sets these two before
        assert re.search(rf"^  [A-Z_, ]*\b{name}\b[A-Z_, ]* = ", begun[0], re.MULTILINE), name


def test_a_changed_variable_is_found() -> None:
    leaky = compile_lua("local a, b\nlocal function f() local b; return function() a, b = 1, 2 end end")
    assert [each.changes() for each in leaky.inner] == [{"a"}]


def test_functions_fit_on_a_screen() -> None:
    for function in compile_lua(BODY).everything():
        assert function.last_line - function.first_line < 60


def test_lines_are_not_too_long_and_have_no_tabs() -> None:
    for file in FILES:
        for line in text_of(file).splitlines():
            assert len(line) <= LINE_LENGTH, f"{file}: {line}"
            assert line == line.rstrip()
            assert "\t" not in line


def test_every_shared_function_is_used() -> None:
    uses = Counter(re.findall(r"\w+", "\n".join(map(code_of, FILES))))
    for file in FILES:
        for name in re.findall(r"^local function (\w+)", code_of(file), re.MULTILINE):
            assert uses[name] > 1, f"{name} in {file} is never called"


# -------------------------------------------------------------------- builder


def files_of(**texts: str) -> dict[str, str]:
    return {name.replace("__", "/"): text for name, text in texts.items()}


def test_files_take_the_place_of_their_lines_and_all_but_the_prelude_get_a_block() -> None:
    _, source = build(files_of(library="-- Why.\n--@prelude lib/a\n--@include b\n", lib__a="local A\n", b="local B\n"))
    assert source.endswith("\nlocal A\ndo\nlocal B\nend\n")


def test_the_name_changes_with_the_code_and_not_with_comments() -> None:
    one, other, same = (build(files_of(library=f"{text}\n"))[0] for text in ("local a", "local b", "-- a\nlocal a"))
    assert one == same != other
    assert re.fullmatch(r"konductor_[0-9a-f]{10}", one)


def test_lines_of_code_are_built_as_they_are_written():
    code = "if a == 1 then\n  b = {'x -- y', 2 .. c} -- the reason\nend\n"
    assert build(files_of(library=code))[1].endswith(code)


def test_a_missing_file_is_named() -> None:
    with pytest.raises(ValueError, match=r"lua/lib/none\.lua is missing"):
        build(files_of(library="--@include lib/none\n"))


def test_a_file_sees_only_what_it_imports_and_imports_only_what_is_exported(client):
    files = {
        "library": "--@include lib/a\n--@include b\n",
        "lib/a": "--@export shown\nlocal shown, hidden = 1, 2\n",
        "b": "--@import a: shown\nredis.register_function('b', function() return shown end)\n"
        "redis.register_function('c', function() return hidden end)\n",
    }
    name = client.function_load(build(files)[1])
    try:
        assert client.fcall("b", 1, "k") == 1
        with pytest.raises(ResponseError, match="hidden"):
            client.fcall("c", 1, "k")
    finally:
        client.function_delete(name)
    with pytest.raises(ValueError, match="imports hidden, which no lib/a above it exports"):
        build(files | {"b": "--@import a: hidden\n"})
