#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Checks that a statically linked program contains only the modules that it
needs, even without --gc-sections.

    linked.py NM RECEIVER SENDER WRITER APP FILE OBJECT...

NM is the nm tool, and each OBJECT is an object file of the libraries. The
other arguments are the programs to check:
- RECEIVER registers a consumer.
- SENDER only sends.
- WRITER only puts.
- APP sends with postbag_app_open.
- FILE calls postbag_app_open_file.
"""
import re
import subprocess
import sys

# These inbox modules are linked into every program that has an engine, even
# one that only sends. The reason is that another process may receive or pull
# commands in the same database. So every engine checks the inbox's options,
# stores the inbox's limits and purges old commands. It may also detach a relay
# that receives.
FOR_ANY_ENGINE = ("identity/identity_options|versions/order|template"
                  "|inbox_limit|inbox_retention|inbox_yield|retained"
                  "|withdrawal/run_epoch")
INBOX = (rf"inbox/(?!({FOR_ANY_ENGINE})$)"
         "|engine/(reception|redelivery|registration)")
ENGINE = ("engine/(?!writer_open$)|sender/|inbox/|maintenance/|recovery/"
          "|query/|schema/ddl|disk/(?!room$)")
READER = "app/ini/|app/app_file"


def main(nm, receiver, sender, writer, app, file, *objects):
    text = subprocess.check_output([nm, "-Ag", "--defined-only", *objects],
                                   text=True)
    module_of = {symbol: module for module, symbol in re.findall(
        r"(?m)\.dir/(?:\./|__/)*([\w/]+)\.c\.o:\w+ \w (postbag_\w+)$", text)}
    # Find global symbols of the configuration reader that lack the prefix
    # postbag_.  They could collide with the firmware's own symbols.
    unprefixed = re.findall(
        rf"(?m)/(?:{READER})\w*\.c\.o:\w+ [TDRB] (?!postbag_|_)(\w+)$", text)

    def linked(program, pattern):
        symbols = subprocess.check_output([nm, program], text=True).split()
        modules = {module_of[name] for name in symbols if name in module_of}
        return sorted(name for name in modules if re.match(pattern, name))

    if not (linked(receiver, INBOX) and linked(sender, ENGINE)
            and linked(app, "app/app") and linked(file, READER)):
        return "the check is broken: it misses modules that must be linked"
    return "\n".join(
        [f"the sender links {name}" for name in linked(sender, INBOX)]
        + [f"the writer links {name}" for name in linked(writer, ENGINE)]
        + [f"postbag_app_open links {name}"
           for name in linked(app, f"{READER}|{INBOX}")]
        + [f"{name} lacks the prefix postbag__" for name in unprefixed]) or 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
