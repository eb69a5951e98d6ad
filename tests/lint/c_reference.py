"""The pages of docs/reference/c, made from the comments of the installed headers.

docs.py writes and checks them. Names that end in `_` serve a macro and are left out.
"""
from __future__ import annotations

import os
import re
import textwrap
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

import c_header
from c_header import Declaration, Entry

FOLDER = "docs/reference/c"
# unit/codegen keeps this header equal to what protoc-gen-chassis makes of golden.proto.
GENERATED = "tests/unit/codegen/golden.chassis.h.txt"
SINGLE_HEADERS = (
    ("Replicated services", "chassis/record/record.h", "<record/record.h>", "replica-record.md"),
    ("Devices", "chassis/device/draft_device.h", '"draft_device.h"', "device.md"),
    ("Devices", "chassis/device/ports/draft_posix.h", '"ports/draft_posix.h"', "device-posix.md"),
    ("Devices", "chassis/device/ports/draft_mbedtls.h", '"ports/draft_mbedtls.h"', "device-mbedtls.md"),
    ("Generated code", GENERATED, '"FILE.chassis.h"', "generated.md"))
MADE = "<!-- Made by tests/lint/docs.py write. Change the header's comments, not this page. -->"
LISTS = {"Functions": ("function",), "Types": ("type", "opaque"), "Macros": ("macro",),
         "Constants and variables": ("constants", "variable")}
LABEL = re.compile(r"(Invariants|Threads|Ownership|Guarantee|Statuses|Format):")
NAMES_IN_HEADING = 3

INTRODUCTION = """\
# C reference

There is one page for each public header. The [index](index.md) lists every function, type, macro
and constant. A service includes `<chassis/chassis.h>` and the header that is generated from its
contract; [a first service](../../guide/first-service.md) shows how to build one.

The chassis is a static library. Its releases are compatible in source, not in binary form, and a
security fix reaches a service only when you rebuild it.

These conventions hold unless a page says otherwise:

- A function that can fail returns 0 or a negative [status code](error.md), and describes the failure
  in its last parameter, `struct chassis_error *err`.
- A parameter named `ret_…` is an output. It is written only on success.
- A `struct chassis_view` borrows its bytes, and a `struct chassis_buf` owns them.
- As the `arena` for a result, NULL stands for the answer arena of `chassis_current()`. Without an open
  call the function then fails. The functions of `<chassis/arena.h>` always need an arena.
- `err` may be NULL. So may the options of an outgoing call, and its `done` or the address for its response.
- An absent field of a message type is NULL. As a request, and for `chassis_encode`, that is an empty
  message. As an answer, a record or the data of an event, and for `chassis_to_json`, it is an error.
- Names of headers may have any case. gRPC calls and answers send them in lower case.
- A name ends with its unit, as in `timeout_ms`.
- The top of each page says which threads may call its functions, and who owns the memory.
"""
ABOUT_GENERATED = """\
The functions that `protoc-gen-chassis` writes for each message, service and method of a contract.

Their names depend on the contract, so this page shows them for an example with all four kinds of call.
`golden` stands for the `PREFIX` of `chassis_service`, and the long names of messages are protobuf-c's.
With `SHORT_NAMES` they also have the names at the end of this page, and those of <chassis/short_names.h>.
A message with validation rules also gets a function `…__validate`; see <chassis/contract.h>.
The functions for messages wrap those of <chassis/message.h>."""


@dataclass
class Page:
    group: str
    source: str
    include: str
    file: str
    text: str
    header: c_header.Header


def sources(root: Path) -> Iterator[tuple[str, str, str, str]]:
    """Group, path, name in an #include, and page of each header. Library.cmake lists the kit's."""
    for group, folder in (("The chassis", "chassis"), ("Plugins", "chassis/plugin")):
        for path in sorted((root / "chassis/include" / folder).glob("*.h")):
            prefix = "plugin-" if group == "Plugins" else ""
            yield group, str(path.relative_to(root)), f"<{folder}/{path.name}>", f"{prefix}{path.stem}.md"
    library = root / "cmake/Library.cmake"
    if not library.exists():
        return
    kit = re.search(r"set\(CHASSIS_REPLICA_HEADERS ([^)]+)\)", library.read_text(encoding="utf-8"))
    assert kit, "cmake/Library.cmake no longer lists the headers of the replica kit"
    for name in kit[1].split():
        yield "Replicated services", f"chassis/replica/{name}.h", f"<replica/{name}.h>", f"replica-{name}.md"
    yield from SINGLE_HEADERS


def keep_public(pages: list[Page]) -> None:
    """Leaves one declaration of each name. An opaque struct stays in the header that uses it most."""
    every = [d for page in pages for entry in page.header.entries for d in entry.declarations]
    defined = {d.name for d in every if d.kind != "opaque"}
    seen: set[str] = set()

    def belongs(d: Declaration, page: Page) -> bool:
        if d.name.endswith("_") or d.name in seen:
            return False
        if d.kind == "opaque":
            home = max((p for p in pages if f"\n{d.name};" in p.text),
                       key=lambda p: len(re.findall(rf"{d.name}\b", p.text)))
            if d.name in defined or home is not page or not d.name.islower():
                return False
        seen.add(d.name)
        return True

    for page in pages:
        entries = []
        for entry in page.header.entries:
            is_note = not entry.declarations
            entry.declarations = [d for d in entry.declarations if belongs(d, page)]
            if is_note or entry.declarations:
                entries.append(entry)
        page.header.entries = entries


def load(root: Path) -> list[Page]:
    pages = []
    for group, source, include, file in sources(root):
        text = (root / source).read_text(encoding="utf-8")
        try:
            pages.append(Page(group, source, include, file, text, c_header.parse(text)))
        except ValueError as error:
            raise ValueError(f"{source}: {error}") from None
        if source == GENERATED:
            pages[-1].header.comment = ABOUT_GENERATED
    keep_public(pages)
    return pages


def heading(entry: Entry) -> str:
    names = [d.name for d in entry.declarations]
    return ", ".join(f"`{name}`" for name in names) if len(names) <= NAMES_IN_HEADING \
        else f"`{names[0]}` and others"


def anchors(headings: Iterable[str]) -> Iterator[str]:
    """The names that GitHub gives to the headings of a page."""
    earlier: Counter[str] = Counter()
    for text in headings:
        name = re.sub(r"[^\w\- ]", "", text.strip().lower()).replace(" ", "-")
        yield f"{name}-{earlier[name]}" if earlier[name] else name
        earlier[name] += 1


def addresses(pages: list[Page]) -> dict[str, str]:
    """Where each name and each header is described."""
    found = {}
    for page in pages:
        found[page.include] = page.file
        entries = [entry for entry in page.header.entries if entry.declarations]
        for entry, anchor in zip(entries, anchors(map(heading, entries))):
            for d in entry.declarations:
                found.update(dict.fromkeys([d.name, *d.constants], f"{page.file}#{anchor}"))
    return found


def inline(text: str, links: dict[str, str]) -> str:
    """Links the names, headers and guides in a line of a comment, and escapes what Markdown would take."""
    def replace(match: re.Match[str]) -> str:
        word = match[0]
        if len(word) == 1:
            return "\\" + word
        if word.startswith("docs/"):
            return f"[{word}]({os.path.relpath(word, FOLDER)})"
        name = word.strip("`")
        return f"[`{name}`]({links[name]})" if name in links else f"`{name}`"

    return re.sub(r"`[^`]+`|<\w+/[\w/]+\.h>|docs/[\w/-]+\.md|(?:struct )?\b(?i:chassis|replica|record|draft)"
                  r"_\w+(?:\*|\.h\b)?|[<*$\[\\]", replace, text)


def prose(comment: str, links: dict[str, str]) -> str:
    """A comment as Markdown. Indented lines are code, unless they belong to a list."""
    blocks: list[tuple[str, list[str]]] = []
    previous = ""
    for line in comment.splitlines():
        current = blocks[-1][0] if blocks else ""
        if not line:
            kind = current
        elif re.match(r" {0,3}(-|\d+\.) ", line) or (current == "list" and previous and line[0] == " "):
            kind = "list"
        else:
            kind = "code" if line.startswith("  ") else "text"
        if kind != current or LABEL.match(line):
            blocks.append((kind, []))
        blocks[-1][1].append(line)
        previous = line
    out = []
    for kind, lines in blocks:
        text = textwrap.dedent("\n".join(lines)).strip("\n")
        out.append(f"```\n{text}\n```" if kind == "code" else LABEL.sub(r"**\1:**", inline(text, links)))
    return "\n\n".join(out)


def code(declarations: list[Declaration]) -> list[str]:
    return ["```c\n" + "\n".join(d.text for d in declarations) + "\n```"] if declarations else []


def render_entry(entry: Entry, links: dict[str, str]) -> list[str]:
    """The comment follows the first declaration, because it need not apply to the others."""
    if not entry.comment:
        return code(entry.declarations)
    return [*code(entry.declarations[:1]), prose(entry.comment, links), *code(entry.declarations[1:])]


def render(page: Page, links: dict[str, str]) -> str:
    source = os.path.relpath(page.source, FOLDER)
    out = [MADE, f"# `{page.include}`", f"[C reference](README.md) · [index](index.md) · [source]({source})",
           prose(page.header.comment, links)]
    if page.source == GENERATED:
        contract = os.path.relpath(os.path.join(os.path.dirname(GENERATED), "golden.proto"), FOLDER)
        out.append(f"The example's contract is [golden.proto]({contract}).")
    section = ""
    for entry in page.header.entries:
        if entry.section != section:
            section = entry.section
            out.append(f"## {inline(section[0].upper() + section[1:] if ' ' in section else section, links)}")
        out.append(f"{'###' if section else '##'} {heading(entry)}" if entry.declarations else "---")
        out += render_entry(entry, links)
    return "\n\n".join(out) + "\n"


def contents(pages: list[Page]) -> str:
    out = [MADE, "", INTRODUCTION.rstrip()]
    for group in dict.fromkeys(page.group for page in pages):
        out += ["", f"## {group}", "", "| header | subject |", "|---|---|"]
        for page in (p for p in pages if p.group == group):
            subject = re.split(r"(?<=\.)\s|: docs/", page.header.comment)[0].replace("\n", " ").rstrip(".")
            out.append(f"| [`{page.include}`]({page.file}) | {inline(subject, {})} |")
    return "\n".join(out) + "\n"


def index(pages: list[Page], links: dict[str, str]) -> str:
    out = [MADE, "", "# Index of the C reference", "",
           " · ".join(["[Headers](README.md)"] + [f"[{t}](#{a})" for t, a in zip(LISTS, anchors(LISTS))]), "",
           "The names of generated functions depend on your contract, and are not listed."]
    every = [d for page in pages if page.source != GENERATED
             for entry in page.header.entries for d in entry.declarations]
    for title, kinds in LISTS.items():
        names = {d.name for d in every if d.kind in kinds}
        if "constants" in kinds:
            names.update(constant for d in every for constant in d.constants)
        out += ["", f"## {title}", ""]
        out += [f"- [`{name}`]({links[name]})"
                for name in sorted(names, key=lambda name: (name.split()[-1].lower(), name))]
    return "\n".join(out) + "\n"


def reference(root: str) -> dict[str, str]:
    """The text of every page, by its path below `root`."""
    pages = load(Path(root))
    links = addresses(pages)
    made = {page.file: render(page, links) for page in pages}
    made.update({"README.md": contents(pages), "index.md": index(pages, links)})
    return {f"{FOLDER}/{file}": text for file, text in made.items()}
