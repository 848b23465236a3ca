# SPDX-License-Identifier: MIT
"""Prepares the repository's Markdown for MkDocs.

The site has the repository's layout. A link to a header or to a public Python
module leads to its reference. A link to any other source file leads to a
listing, because a browser would download the file itself.
"""
import os
import re
import shutil
from pathlib import Path
from urllib.parse import quote

HOME = Path("README.md")
INDEX = Path("docs/README.md")
# Users' words occur all over the history and the pages for contributors.
UNSEARCHED = ("CHANGELOG.html", "docs/architecture.html", "docs/testing.html",
              "docs/backend/tour.html", "port/paho/index.html",
              "tests/bench/index.html")
FOLDERS = ("boards", "docs", "include", "port", "src", "tests")
PICTURES = (".png", ".svg")
FENCE = re.compile(r"(?ms)(^ *```.*?^ *```$)")
LINK = re.compile(r"(?<=\]\()(?!\w+:)[^)#\s]+(?=(?:#[^)\s]*)?\))")
LANGUAGES = {"sh run": "sh", "pgsql": "postgresql", "sqlite": "sql"}
PYTHON = {
    Path("port/python/postbag.py"): ("Python client API", ["postbag"]),
    Path("port/backend/postbag_backend/__init__.py"):
        ("Back end API", ["postbag_backend", "postbag_backend.testing"]),
}


def markdown_files() -> list[Path]:
    found = list(Path().glob("*.md"))
    for folder in FOLDERS:
        found += (path for path in Path(folder).rglob("*.md")
                  if not {"build", "node_modules"} & set(path.parts))
    return sorted(found)


def python_reference(path: Path) -> str:
    """Asks mkdocstrings for each name in the `__all__` of the modules."""
    title, modules = PYTHON[path]
    parts = [f"# {title}"]
    for module in modules:
        _, _, child = module.partition(".")
        code = (path.with_stem(child) if child else path).read_text("utf-8")
        public, = re.findall(r"(?ms)^__all__ = \[(.*?)\]", code)
        parts.append(f"::: {module}\n    options: {{members: false}}")
        parts += (f"::: {module}.{name}\n"
                  "    options: {heading_level: 3, show_root_full_path: false}"
                  for name in re.findall(r"\w+", public))
    return "\n\n".join(parts)


def listing(path: Path) -> str:
    text = ("\n".join(sorted(os.listdir(path))) if path.is_dir()
            else path.read_text("utf-8"))
    return f"# `{path}`\n\n`````{path.suffix[1:]}\n{text}\n`````\n"


def resolve(page: Path, link: str) -> Path:
    path = Path(os.path.normpath(page.parent / link))
    return path / "README.md" if (path / "README.md").exists() else path


def staged(path: Path) -> Path:
    """Returns the name under which MkDocs gets a file of the repository."""
    return path if path.suffix in (".md", *PICTURES) else Path(f"{path}.md")


def convert_row(row: re.Match[str]) -> str:
    """In a table, Python-Markdown's code needs no backslash before a bar."""
    return re.sub(r"`[^`]*`", lambda code: code[0].replace(r"\|", "|"), row[0])


def convert_prose(page: Path, text: str) -> str:
    """Adapts what GitHub and Python-Markdown read differently."""
    text = re.sub(r"(?m)^<!--.*-->$", "", text)
    # A list that follows a paragraph needs an empty line before it.
    text = re.sub(r"(?m)^(?!- |\d+\. )(\S.*\n)(?=- |1\. )", r"\1\n", text)
    text = re.sub(r"(?m)^\|.*", convert_row, text)
    return LINK.sub(lambda link: os.path.relpath(
        staged(resolve(page, link[0])), page.parent), text)


def convert(page: Path, text: str) -> str:
    parts = FENCE.split(text)
    parts[::2] = [convert_prose(page, prose) for prose in parts[::2]]
    return re.sub(r"(?<=```).+", lambda name: LANGUAGES.get(name[0], name[0]),
                  "".join(parts))


class Manual:
    """The pages, the references, and the files that the pages link to."""

    def __init__(self, headers: dict[Path, str]) -> None:
        self.pages = {path: path.read_text("utf-8")
                      for path in markdown_files()}
        self.references = headers | {path: python_reference(path)
                                     for path in PYTHON}
        self.links = {(page, resolve(page, link))
                      for page, text in self.pages.items()
                      for link in LINK.findall(FENCE.sub("", text))}
        others = ({path for _, path in self.links}
                  - {*self.pages, *self.references})
        self.pictures = {path for path in others if path.suffix in PICTURES}
        self.listings = others - self.pictures

    def sections(self) -> dict[str, dict[Path, str]]:
        """Returns the pages and titles below each heading of the index."""
        return {heading: {resolve(INDEX, link): title for title, link
                          in re.findall(r"\[([^]]+)\]\(([^)#:]+)\)", text)}
                for heading, text in re.findall(
                    r"(?ms)^## (.*?)$(.*?)(?=^## |\Z)", self.pages[INDEX])}

    def menu(self) -> list[object]:
        return [{"Home": str(HOME)}, {"Contents": str(INDEX)}, *(
            {heading: [{title: str(staged(path))}
                       for path, title in entries.items()]}
            for heading, entries in self.sections().items())]

    def unsearched(self) -> set[str]:
        """Returns the addresses of the pages that the search leaves out."""
        return {*UNSEARCHED,
                *(quote(f"{path}.html") for path in self.listings)}

    def problems(self) -> list[str]:
        listed = {HOME, INDEX}.union(*self.sections().values())
        omitted = [f"{INDEX} omits {path}"
                   for path in (*self.pages, *self.references)
                   if path not in listed]
        return omitted + [
            f"{page}: the repository has no {path}"
            for page, path in sorted(self.links)
            if path.is_absolute() or ".." in path.parts or not path.exists()]

    def write(self, folder: Path) -> None:
        def place(path: Path) -> Path:
            (folder / path).parent.mkdir(parents=True, exist_ok=True)
            return folder / staged(path)

        for path, text in self.pages.items():
            place(path).write_text(convert(path, text), "utf-8")
        for path, text in self.references.items():
            place(path).write_text(text, "utf-8")
        for path in self.listings:
            place(path).write_text(listing(path), "utf-8")
        for path in self.pictures:
            shutil.copyfile(path, place(path))
