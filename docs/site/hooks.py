"""Makes a site of pages that are written for the repository.

The site has the layout of the source tree, so relative links need no change. It begins at README.md.
A file of the tree that a page links to is copied as text, because an installation has no sources.
"""
from __future__ import annotations

import html
import json
import logging
import posixpath
import re
import textwrap
from collections import Counter
from pathlib import Path
from typing import Any
from urllib.parse import unquote, urlsplit

from markdown.extensions import Extension
from markdown.inlinepatterns import SimpleTagInlineProcessor
from mkdocs.structure.files import File

ROOT = Path(__file__).resolve().parents[2]
INDEX = "docs/README.md"
# MkDocs would write this page and the README beside it to the same file.
RENAMED = {"docs/reference/c/index.md": "docs/reference/c/all-names.html"}
LIST_ITEM = re.compile(r"([-*]|\d+\.) +")

log = logging.getLogger("mkdocs.hooks")  # a warning fails the build
contents: dict[str, str] = {}  # the HTML of each page, by its path in the site


class SourceFile(File):
    """A file that is copied as it is, even if it is Markdown."""

    def is_documentation_page(self) -> bool:
        return False


class GitHubInlines(Extension):
    """Reads escapes and stars as GitHub does: in "*.a or *", nothing is emphasized."""

    def extendMarkdown(self, md: Any) -> None:
        md.ESCAPED_CHARS.extend("<$")
        patterns = md.inlinePatterns
        patterns.register(SimpleTagInlineProcessor(r"(\*\*)(\S.*?)(?<=\S)\1", "strong"), "strong", 61)
        patterns.register(SimpleTagInlineProcessor(r"(\*)([^\s*][^*]*)(?<=\S)\1", "em"), "em_strong", 60)


def resolve_link(page: str, link: str) -> str:
    path = unquote(urlsplit(link).path)
    return posixpath.normpath(posixpath.join(posixpath.dirname(page), path)) if path else page


def read_navigation() -> list[dict[str, Any]]:
    """Makes a menu of each part of the index, with the first link of each row."""
    menus: list[dict[str, Any]] = []
    for part in (ROOT / INDEX).read_text("utf-8").split("\n## ")[1:]:
        rows = re.findall(r"^\| \[(.+?)\]\((.+?)\)", part, re.M)
        menus.append({part.partition("\n")[0]: [{title: resolve_link(INDEX, link)} for title, link in rows]})
    return [{"Index": INDEX}, *menus]


def on_config(config: Any) -> None:
    config.nav = read_navigation()
    config.markdown_extensions.append(GitHubInlines())
    config.theme.static_templates.discard("404.html")  # its links work only at the root of a server


def on_files(files: Any, config: Any) -> None:
    """Adds the pages, and the files that they link to."""
    def add(kind: Any, source: str, target: str | None) -> None:
        file = kind(source, str(ROOT), config.site_dir, False)
        if target:
            file.dest_uri = file.url = target
            file.abs_dest_path = str(Path(config.site_dir, target))
        if hasattr(file, "inclusion"):  # MkDocs 1.5 and later leave out paths with a leading dot
            file.inclusion = type(file.inclusion).INCLUDED
        files.append(file)

    pages = {path.relative_to(ROOT).as_posix() for path in (*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md"))}
    linked = {resolve_link(page, link) for page in pages
              for link in re.findall(r"\]\(([^):\s]+)\)", (ROOT / page).read_text("utf-8"))}
    for page in sorted(pages):
        add(File, page, RENAMED.get(page))
    for path in sorted(linked - pages):
        if not path.startswith(("/", "../")) and (ROOT / path).is_file():
            add(SourceFile, path, None if path.endswith((".png", ".svg")) else f"{path}.txt")


def on_nav(nav: Any, files: Any, **_: Any) -> None:
    """Links the site's name to the front page. No menu has it, so the link would open a folder."""
    nav.homepage = files.get_file_from_path("README.md").page


def adapt_lists(markdown: str) -> str:
    """Python-Markdown wants an empty line before a list, and four spaces before what an item contains.

    It knows no fences within an item, so that code is indented instead."""
    markdown = re.sub(r"^( +)```\w*\n(.*?)^\1```$", lambda code: "\n" + textwrap.indent(code[2], "    "),
                      markdown, flags=re.M | re.S)
    lines: list[str] = []
    fenced = False
    indent = 0  # of the text of the open item
    nested = False
    for line in markdown.split("\n"):
        fenced ^= line.startswith("```")
        after_text = bool(lines and lines[-1])
        if fenced or not line:
            pass
        elif item := LIST_ITEM.match(line):
            if after_text and (not indent or nested):
                lines.append("")
            indent, nested = item.end(), False
        elif indent and line.startswith(" " * indent):
            nested |= not after_text
            line = "    " + line[indent:]
        elif not after_text:
            indent = 0
        lines.append(line)
    return "\n".join(lines)


def on_page_markdown(markdown: str, config: Any, **_: Any) -> str:
    """Reads a page as GitHub does, and gives its headings the same names."""
    earlier: Counter[str] = Counter()

    def name_heading(text: str, _separator: str) -> str:
        name = re.sub(r"[^\w\- ]", "", text.strip().lower()).replace(" ", "-")
        earlier[name] += 1
        return name if earlier[name] == 1 else f"{name}-{earlier[name] - 1}"

    config.mdx_configs["toc"] = {"slugify": name_heading}
    return adapt_lists(markdown)


def on_page_content(content: str, page: Any, **_: Any) -> str:
    """Adapts the links without an extension, which MkDocs skips, and the escaped bars of tables."""
    def adapt_link(link: re.Match[str]) -> str:
        target = ROOT / resolve_link(page.file.src_uri, link[1])
        if target.is_dir():
            return link[2]
        return link[0] if target.suffix else f'<a href="{link[1]}.txt">{link[2]}</a>'

    content = re.sub(r'<a href="([^":#]+)">(.*?)</a>', adapt_link, content)
    content = re.sub(r"<td.*?</td>", lambda cell: cell[0].replace("\\|", "|"), content)
    # The theme's script would add these classes late, and so move a linked heading out of sight.
    content = content.replace("<table>", '<table class="table table-striped table-hover">')
    contents[page.file.dest_uri] = content
    return content


def on_post_page(output: str, **_: Any) -> str:
    """Lets long names in tables break, so that they push no column out of sight.

    The search has its text by now. It would take each part of a name for a word."""
    def allow_breaks(code: re.Match[str]) -> str:
        return re.sub(r"[\w./*-]{12,}", lambda name: re.sub(r"(?<=[._/])(?=\w)", "<wbr>", name[0]), code[0])

    return re.sub(r"<td.*?</td>", lambda cell: re.sub(r"(?<=<code>)[^<]+", allow_breaks, cell[0]), output)


def check_links(site: Path) -> None:
    """Warns of links that lead nowhere in the site. MkDocs checks no headings."""
    for page, content in contents.items():
        for attribute, link in re.findall(r'<(?:a|img) [^>]*?(href|src)="([^"]*)"', content):
            url = urlsplit(html.unescape(link))
            target = resolve_link(page, link)
            if url.scheme or url.netloc:
                if attribute == "src":
                    log.warning(f"{page}: the image '{link}' would come from the network")
            elif not (site / target).is_file():
                log.warning(f"{page}: no file for the link '{link}'")
            elif url.fragment and target in contents and f'id="{url.fragment}"' not in contents[target]:
                log.warning(f"{page}: no heading for the link '{link}'")


def on_post_build(config: Any) -> None:
    """Also writes the search index as a script, since a page on the disk may not fetch JSON."""
    site = Path(config.site_dir)
    check_links(site)
    index = json.loads((site / "search/search_index.json").read_text("utf-8"))
    for section in index["docs"]:
        section["title"] = html.unescape(section["title"])  # MkDocs escapes titles, but not texts
    (site / "search/search_index.js").write_text(f"var searchIndex = {json.dumps(index)};\n", "utf-8")
