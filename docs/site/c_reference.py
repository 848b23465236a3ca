# SPDX-License-Identifier: MIT
"""Turns Doxygen's XML into one page for each header.

Unlike Doxygen's own HTML, these pages have the site's menu and search.
"""
import re
import subprocess
from html import escape
from pathlib import Path
from xml.etree.ElementTree import Element, parse

GROUPS = {"Functions": ("function",), "Classes": ("class",),
          "Types": ("struct", "union", "enum", "typedef"),
          "Variables": ("variable",), "Macros": ("define",)}
LABELS = {"return": "Returns", "see": "See also"}
# The HTML for each of Doxygen's elements. Any other gives just its content.
HTML = {
    "para": '<div class="para">{}</div>',
    "bold": "<b>{}</b>", "emphasis": "<em>{}</em>",
    "computeroutput": "<code>{}</code>", "linebreak": "<br> ",
    "itemizedlist": "<ul>{}</ul>", "orderedlist": "<ol>{}</ol>",
    "listitem": "<li>{}</li>",
    "programlisting": "<pre><code>{}</code></pre>", "sp": " ",
    "verbatim": "<pre><code>{}</code></pre>", "ndash": "--", "mdash": "---",
    "simplesect": "<dl><dt><b>{label}</b></dt> <dd>{}</dd></dl>",
    "parameterlist": "<dl>{}</dl>", "parameternamelist": "<dt>{}</dt>",
    "parametername": "<code>{}</code>", "parameterdescription": "<dd>{}</dd>",
}
MAX_LINE = 80


def name_of(node: Element) -> str:
    return node.findtext("name") or node.findtext("compoundname") or ""


def location(node: Element) -> tuple[Path, int]:
    place, = node.findall("location")
    return Path("include", place.attrib["file"]), int(place.get("line", 0))


def members(node: Element) -> list[Element]:
    return (node.findall("sectiondef/memberdef[@prot='public']")
            + node.findall("enumvalue"))


def title(node: Element) -> str:
    """A struct and a function may have the same name."""
    kind = node.get("kind")
    is_tagged = kind in ("struct", "union", "enum", "class")
    return f"{kind} {name_of(node)}" if is_tagged else name_of(node)


def macro_source(node: Element) -> str:
    path, line = location(node)
    rest = path.read_text("utf-8").split("\n", line - 1)[-1]
    return re.split(r"(?<!\\)\n|/\*\*<", rest)[0]


class Reference:
    """The headers and what they declare."""

    def __init__(self, xml: Path) -> None:
        compounds = {node.get("id"): node for path in xml.glob("*.xml")
                     for node in parse(path).findall("compounddef")}
        self.headers: dict[Element, list[Element]] = {}
        self.urls: dict[str | None, str] = {}
        for header in compounds.values():
            items = members(header) + [compounds[inner.get("refid")] for inner
                                       in header.findall("innerclass")]
            if header.get("kind") != "file" or not items:
                continue
            self.headers[header] = sorted(items, key=location)
            page = self.urls[header.get("id")] = f"{name_of(header)}.html"
            for item in items:
                url = f"{page}#{title(item).lower().replace(' ', '-')}"
                for node in (item, *members(item)):
                    self.urls[node.get("id")] = url

    def html(self, node: Element | None) -> str:
        if node is None:
            return ""
        content = escape(node.text or "") + "".join(
            self.html(child) + escape(child.tail or "") for child in node)
        if url := self.urls.get(node.get("refid")):
            return f'<a href="{url}">{content}</a>'
        kind = node.get("kind", "")
        return HTML.get(node.tag, "{}").format(
            content, label=LABELS.get(kind, kind.capitalize()))

    def description(self, node: Element) -> str:
        text = (self.html(node.find("briefdescription"))
                + self.html(node.find("detaileddescription"))).strip()
        # A row of an X-macro table describes its field with string literals.
        if re.match(r"<[^>]*>&quot;.*&quot;\s*<br>", text):
            return re.sub(r"&quot;| (?=\. )|<br>", "", text)
        return text

    def typed(self, node: Element, name_tag: str) -> str:
        kind = self.html(node.find("type"))
        name = node.findtext(name_tag, "")
        if "(*)" in kind:  # a callback
            return kind.replace("(*)", f" (*{name})", 1)
        blank = "" if kind.endswith(("*", "&amp;")) else " "
        return (kind + blank + name + node.findtext("array", "")).strip()

    def declaration(self, node: Element) -> str:
        kind = node.get("kind")
        if kind == "define":
            return escape(macro_source(node))
        start, rest = self.typed(node, "name"), node.findtext("argsstring", "")
        if kind != "function":
            return (f"{'typedef ' if kind == 'typedef' else ''}{start}"
                    f"{escape(rest)} {self.html(node.find('initializer'))}")
        if template := [self.typed(each, "declname")
                        for each in node.findall("templateparamlist/param")]:
            start = f"template &lt;{', '.join(template)}&gt;\n{start}"
        is_long = len(node.findtext("definition", "") + rest) > MAX_LINE
        gap = "\n    " if is_long else ""
        parameters = f",{gap or ' '}".join(
            self.typed(each, "declname") for each in node.findall("param"))
        return f"{start}({gap}{parameters}){rest.rpartition(')')[2]}"

    def entry(self, item: Element) -> str:
        body = self.description(item)
        if parts := members(item):
            body += "<dl>" + "\n".join(
                f"<dt><code>{self.declaration(part).strip()}</code></dt>"
                f" <dd>{self.description(part)}</dd>"
                for part in parts) + "</dl>"
        else:
            body = f"<pre><code>{self.declaration(item)}</code></pre> {body}"
        return f'### {title(item)}\n\n<div class="doc-contents">{body}</div>'

    def page(self, header: Element) -> str:
        parts = [f"# {name_of(header)}",
                 f"`#include <postbag/{name_of(header)}>`",
                 f"<div>{self.description(header)}</div>"]
        for heading, kinds in GROUPS.items():
            if entries := [self.entry(item) for item in self.headers[header]
                           if item.get("kind") in kinds]:
                parts += [f"## {heading}", *entries]
        return "\n\n".join(parts)


def pages(work: Path) -> dict[Path, str]:
    """Returns the Markdown for each header that declares something."""
    settings = Path("include/Doxyfile").read_text("utf-8")
    subprocess.run(["doxygen", "-"], text=True, check=True,
                   input=f"{settings}OUTPUT_DIRECTORY = {work}\n")
    reference = Reference(work / "xml")
    return {location(header)[0]: reference.page(header)
            for header in reference.headers}
