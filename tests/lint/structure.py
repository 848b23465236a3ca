#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Check which code may use what.  Prints each violation and exits with 1.

    structure.py [ROOT]

A module is a .c file together with the header of the same name.  It uses
another module if it includes its header or names one of its functions.  In
the back end, a module is a Python file, and uses those that it imports.
"""
import ast
import graphlib
import posixpath
import re
import sys
from pathlib import Path

sys.dont_write_bytecode = True
from csource import Source  # noqa: E402

# Each folder of src/ may use the folders listed for it. It may also use every
# folder that a listed folder may use.
USES = {
    "base": [],
    "mqtt": ["base"],
    "db": ["base"],
    "schema": ["db"],
    "disk": ["schema"],
    "outbox": ["disk", "mqtt"],
    "inbox": ["outbox"],
    "sender": ["outbox"],
    "recovery": ["outbox"],
    "query": ["inbox"],
    "maintenance": ["inbox"],
    "engine": ["sender", "query", "maintenance", "recovery"],
    "admin": ["query", "recovery"],
    "bridge": ["engine"],
    "cli": ["admin", "bridge"],
}
# The same for the folders of the back end.  Its modules `report` and `alarms`
# are layers, and its other modules outside the folders are the layer "".
BACKEND = "port/backend/postbag_backend"
BACKEND_USES = {
    "": [],
    "db": [""],
    "protocol": [""],
    "mqtt": [""],
    "store": ["db", "protocol"],
    "report": ["store"],
    "settings": ["store"],
    "push": ["report", "mqtt"],
    "worker": ["push", "settings"],
    "alarms": ["push"],
    "web": ["alarms", "settings"],
    "cli": ["worker", "web"],
    "__main__": ["cli"],
}
# The only folder of the back end that may import each of these libraries.
BACKEND_LIBRARIES = {"paho": "mqtt", "psycopg": "db", "sqlite3": "db"}
CORE = r"src/(?!cli/)"
# The folders replies/ and withdrawal/ only group modules, and hide none.
FEATURE = re.compile(
    r"src/((sender|inbox)/(?!replies/|withdrawal/)\w+|disk)/")
# Each entry has a pattern for the paths that it applies to, a pattern that
# their code and #include lines must not match, and the reason to print.
FORBIDDEN = [
    (r"(include/|src/(?!db/|cli/))", r"#include <sqlite3|\bSQLITE_\w+",
     "only src/db uses SQLite's header"),
    (r"(?!port/paho/)", r"#include .MQTT\w+", "only port/paho uses Paho"),
    (CORE, r"#include .postbag/(linux|paho)\.h",
     "the core does not depend on a port"),
    (r"port/",
     rf"#include .(?!base/topicfilter\.h)({'|'.join(USES)})/",
     "a port uses only the core's public headers and its topic filters"),
    (r"port/app/ini/",
     r"\b(v?f?printf|f?puts|putchar|perror|(set|unset|put)env)\b(?=\s*\()",
     "the configuration reader neither prints nor changes the environment"),
    (r"", r"#include .\.\./", "include by the path from the include root"),
    (r"port/paho/",
     r"\bpacket_type\b|\bMQTTClient_(?!persistence\b)\w+"
     r"|\bMQTTAsync_(reconnect|subscribeMany"
     r"|isConnected|isComplete|waitForCompletion|getPendingTokens)\b",
     "this part of Paho is unsafe to use"),
]
SEND = re.compile(r"->\s*send\s*\(")


def forbidden_uses(source):
    includes = [(line, f"#include {quote}{name}")
                for line, quote, name in source.includes()]
    code = list(enumerate(source.code.split("\n"), 1))
    for files, pattern, reason in FORBIDDEN:
        if re.match(files, source.path):
            for line, text in includes + code:
                if found := re.search(pattern, text):
                    yield f"{source.path}:{line}: {found[0]}: {reason}"


def several_senders(sources):
    """Reports a violation if more than one file of the core calls a
    transport's `send`, because sends from two threads can crash Paho.
    src/bridge is exempt, because it sends only on the thread that drives the
    connection."""
    paths = [source.path for source in sources
             if re.match("src/(?!cli/|bridge/)", source.path)
             and SEND.search(source.code)]
    if len(paths) > 1:
        yield f"{', '.join(paths)}: only one file may call a transport's send"


def dependencies(sources):
    """Maps each module in `sources` to the other modules in `sources` that it
    uses."""
    paths = {source.path for source in sources}
    owner = {function.name: source.path[:-2] for source in sources
             for function in source.functions()
             if function.body_end and "static" not in function.head.split()}
    graph = {source.path[:-2]: set() for source in sources}
    for source in sources:
        module = source.path[:-2]
        names = set(re.findall(r"(?<![.>\w])(?<!struct )\w+", source.code))
        names -= {function.name for function in source.functions()}
        if source.path.endswith(".c"):
            graph[module] |= {owner[name] for name in names & set(owner)}
        for _, _, name in source.includes():
            near = [posixpath.join(folder, name) for folder in
                    map(str, Path(source.path).parents)]
            graph[module].update([p[:-2] for p in near if p in paths][:1])
        graph[module].discard(module)
    return graph


def bypassed_features(sources):
    """Each folder that matches FEATURE has one public header, named after the
    folder.  Yields a violation wherever outside code uses another header or a
    private function of that folder."""
    by_path = {source.path: source for source in sources}
    for folder in {m[0] for path in by_path if (m := FEATURE.match(path))}:
        header = f"{folder}{posixpath.basename(folder[:-1])}.h"
        if header not in by_path:
            yield f"{folder}: {header} is missing"
            continue
        private = {function.name for source in sources
                   if source.path.startswith(folder)
                   for function in source.functions()
                   if function.name.startswith("postbag__")}
        private -= {function.name for function in by_path[header].functions()}
        for source in sources:
            if source.path.startswith(folder):
                continue
            used = private & set(re.findall(r"\w+", source.code))
            used |= {name for _, _, name in source.includes()
                     if f"src/{name}".startswith(folder)} - {header[4:]}
            yield from (f"{source.path}: {name}: use only {header}"
                        for name in used)


def may_use(folder, other, uses=USES):
    return folder == other or any(may_use(f, other, uses)
                                  for f in uses[folder])


def wrong_dependencies(graph):
    for module, used in graph.items():
        top, folder = module.split("/")[:2]
        if top == "src" and folder not in USES:
            yield f"{module}: not in a known folder of src/"
        elif top == "src":
            yield from (f"{module}: {folder}/ may not use {other}" for other
                        in used if not may_use(folder, other.split("/")[1]))
    yield from cycles(graph)


def cycles(graph):
    while True:
        try:
            return graphlib.TopologicalSorter(graph).prepare()
        except graphlib.CycleError as error:
            cycle = error.args[1][::-1]
            yield "cycle: " + " -> ".join(cycle)
            graph[cycle[0]].remove(cycle[1])


def imported_names(module, text):
    """Yields the parts of each name that a module of the back end imports.
    Those of the package's own names begin with its folder."""
    for node in ast.walk(ast.parse(text)):
        if isinstance(node, ast.Import):
            yield from (alias.name.split(".") for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            base = [Path(BACKEND).name, *module.split("/")][:-node.level]
            base += node.module.split(".") if node.module else []
            yield from ([*base, alias.name] for alias in node.names)


def layer(module):
    first, slash, _ = module.partition("/")
    return first if slash or first in BACKEND_USES else ""


def wrong_imports(package):
    texts = {str(path.relative_to(package))[:-3]: path.read_text("utf-8")
             for path in package.rglob("*.py")}
    graph = {module: set() for module in texts}
    for module, text in texts.items():
        where, own = f"{BACKEND}/{module}.py", layer(module)
        if own not in BACKEND_USES:
            yield f"{where}: not in a known folder of the back end"
            continue
        for first, *rest in imported_names(module, text):
            if first == package.name:
                # The name is a module, or something that a module defines.
                graph[module].update([
                    name for parts in (rest, [*rest, "__init__"], rest[:-1],
                                       [*rest[:-1], "__init__"])
                    if (name := "/".join(parts)) in texts][:1])
            elif BACKEND_LIBRARIES.get(first, own) != own:
                yield f"{where}: only {BACKEND_LIBRARIES[first]}/ uses {first}"
        yield from (f"{where}: {own}/ may not use {other}"
                    for other in graph[module]
                    if not may_use(own, layer(other), BACKEND_USES))
    yield from cycles(graph)


def violations(root):
    yield from wrong_imports(root / BACKEND)
    sources = [Source(str(path.relative_to(root)), path.read_text("utf-8"))
               for folder in ("src", "include", "port", "boards")
               for path in sorted((root / folder).rglob("*.[ch]"))]
    for source in sources:
        yield from forbidden_uses(source)
    yield from several_senders(sources)
    yield from bypassed_features(sources)
    for part in ("src/", "port/app/", "port/linux/", "port/paho/"):
        yield from wrong_dependencies(dependencies(
            [source for source in sources if re.match(part, source.path)]))


if __name__ == "__main__":
    root = Path(sys.argv[1] if sys.argv[1:] else Path(__file__).parents[2])
    sys.exit("\n".join(sorted(set(violations(root)))) or 0)
