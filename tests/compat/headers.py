# SPDX-License-Identifier: MIT
"""Finds the declarations that a C file gets by including public headers."""
import re
import subprocess


class Declarations:
    """The declarations that the headers `names` in the folder `include`
    provide. They are taken from the preprocessor's output, so it does not
    matter which file holds each declaration."""

    def __init__(self, include, *names):
        self.includes = [f"#include <postbag/{name}>" for name in names]
        text = subprocess.check_output(
            ["gcc", "-E", "-P", "-dD", f"-I{include}", "-"], text=True,
            input="\n".join(self.includes))
        self.macros = {}
        for verb, name, body in re.findall(
                r"^#(define|undef) (POSTBAG_\w+)(.*)", text, re.MULTILINE):
            self.macros[name] = body
            if verb == "undef":
                del self.macros[name]
        code = re.sub(r"^#.*", "", text, flags=re.MULTILINE)
        # Programs use this macro, whichever version of the port it selects.
        code = re.sub(r"postbag_linux_port_v\d+", "postbag_linux_port", code)
        self.functions = sorted(
            set(re.findall(r"\b(postbag_\w+)\((?!\*)", code)))
        self.typedefs = re.findall(r"\(\*(postbag_\w+)\)", code)
        self.types = re.findall(r"\b(struct|enum) (postbag_\w+)\s*\{", code)
        self.enum_bodies = [
            body for body in re.findall(r"\benum\s*\w*\s*\{(.*?)\}", code,
                                        re.DOTALL) if "POSTBAG_" in body]


def paths(include):
    return sorted(path.name for path in include.glob("postbag/*.h"))
