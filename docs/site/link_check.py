# SPDX-License-Identifier: MIT
"""Checks the links of the built site. MkDocs does not check anchors."""
import functools
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit


class Page(HTMLParser):
    """The anchors of an HTML file, and its links with their tags."""

    def __init__(self, path: Path) -> None:
        super().__init__()
        self.anchors = {""}
        self.links: set[tuple[str, str]] = set()
        self.feed(path.read_text("utf-8"))

    def handle_starttag(self, tag: str,
                        attrs: list[tuple[str, str | None]]) -> None:
        for name, value in attrs:
            if value and name == "id":
                self.anchors.add(value)
            elif value and name in ("href", "src"):
                self.links.add((tag, value))


def problems(site: Path) -> list[str]:
    site = site.resolve()
    pages = {path: Page(path) for path in sorted(site.rglob("*.html"))}

    @functools.cache  # every page repeats the menu
    def find(folder: Path, name: str) -> Path | None:
        path = (folder / unquote(name)).resolve()
        return path if path.is_relative_to(site) and path.is_file() else None

    def problem(path: Path, tag: str, link: str) -> str | None:
        url = urlsplit(link)
        if url.scheme or url.netloc:
            return None if tag == "a" else "loads from another host"
        file = find(path.parent, url.path) if url.path else path
        if file is None:
            return "no such file"
        if file in pages and unquote(url.fragment) not in pages[file].anchors:
            return "no such anchor"
        return None

    return [f"{path.relative_to(site)}: {found}: {link}"
            for path, page in pages.items() for tag, link in sorted(page.links)
            if (found := problem(path, tag, link))]
