"""Splits a C header into its opening comment and its entries, for c_reference.py.

An entry is a comment with the declarations that follow it up to the next comment or empty line.
This is no parser of C: it relies on clang-format's layout, and raises on what it cannot name.
"""
from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field

COMMENT = re.compile(r"/\*.*?\*/", re.S)
DIRECTIVE_TO_A_TOOL = re.compile(r"clang-format o|NOLINT")
SECTION = re.compile(r"-{3,} (.*?) -{3,}")
LINKAGE = re.compile(r"^#ifdef __cplusplus\n.*?^#endif\n", re.S | re.M)
# A line that lets a private macro make definitions.
PRIVATE_DEFINITION = re.compile(r"^[A-Z_]+_\(\w+(,.*)?\)\n", re.M)
# A macro that only checks the arguments of the function of its name.
CHECKING_MACRO = re.compile(r"#define (\w+)\([^)]*\)[\s\\]+\1\(.*CHASSIS_(MESSAGE|BEFORE_LAST)_")
NAMED = (("macro", r"#define (\w+)"),
         ("opaque", r"(struct \w+);"),
         ("type", r"((?:struct|union|enum) \w+) \{"),
         ("type", r"typedef [^(]*\(\*(\w+)\)"),
         ("type", r"typedef \w+ (\w+);"),
         ("variable", r"extern [^(]*?(\w+)(?:\[\w*\])?;"),
         ("function", r"[\w\s*]+[\s*](\w+)\("))


@dataclass
class Declaration:
    kind: str  # function, type, opaque, macro, variable, or constants: an enum without a name
    name: str
    text: str  # as the reference shows it: an inline function has no body
    constants: list[str]


@dataclass
class Entry:
    section: str
    comment: str = ""
    declarations: list[Declaration] = field(default_factory=list)


@dataclass
class Header:
    comment: str
    entries: list[Entry]


def comment_text(comment: str) -> str:
    lines = comment.strip()[2:-2].rstrip().splitlines()
    return "\n".join([lines[0].strip()] + [re.sub(r"^\s*\* ?", "", line) for line in lines[1:]])


def is_complete(piece: str) -> bool:
    code = COMMENT.sub("", piece).strip()
    if "/*" in code or piece.endswith("\\"):
        return False
    if not code or code.startswith("#"):
        return True
    return code.count("{") == code.count("}") and code.endswith((";", "}"))


def pieces(source: str) -> Iterator[str]:
    """The comments, directives, declarations and empty lines at the top level."""
    pending: list[str] = []
    for line in PRIVATE_DEFINITION.sub("", LINKAGE.sub("", source)).splitlines():
        pending.append(line)
        if is_complete("\n".join(pending)):
            yield "\n".join(pending)
            pending = []
    if pending:
        raise ValueError(f"no end of '{pending[0]}'")


def declaration(piece: str) -> Declaration:
    code = COMMENT.sub("", piece).strip()
    constants = []
    if re.match(r"enum( \w+)? \{", code):
        constants = re.findall(r"[{,]\s*([A-Z]\w+)", re.sub(r"^#.*", "#", code, flags=re.M))
    if code.startswith("#define CHASSIS_STATUS_TABLE("):
        constants = [f"CHASSIS_{name}" for name in re.findall(r"X\((\w+),", code)]
    if code.startswith("enum {"):
        return Declaration("constants", constants[0], piece, constants)
    if record := re.match(r"RECORD_DEFINE\((\w+)", code):
        return Declaration("type", f"struct {record[1]}", piece, [])
    if code.startswith("static inline "):
        piece = piece.removeprefix("static inline ").split("\n{\n")[0] + ";"
    for kind, pattern in NAMED:
        if found := re.match(pattern, code):
            return Declaration(kind, found[1], piece, constants)
    raise ValueError(f"no name in '{piece}'")


def parse(source: str) -> Header:
    opening, *rest = pieces(source)
    entries = [Entry("")]
    for piece in rest:
        last = entries[-1]
        if not piece:
            entries.append(Entry(last.section))
        elif piece.startswith("/*"):
            text = comment_text(piece)
            if title := SECTION.fullmatch(text):
                entries.append(Entry(title[1]))
            elif not DIRECTIVE_TO_A_TOOL.match(text):
                entries.append(Entry(last.section, text))
        elif not re.match(r"#(?!define)|#define \w+_H$", piece) and not CHECKING_MACRO.match(piece):
            last.declarations.append(declaration(piece))
    return Header(comment_text(opening), [e for e in entries if e.comment or e.declarations])
