# SPDX-License-Identifier: MIT
"""Keeps Alembic's autogenerate from dropping the worker's tables. Add this to
env.py, and pass `include_name=include_name` to `context.configure`."""


def include_name(name: str, kind: str, parents: object) -> bool:
    return not (kind == "table" and name.startswith("postbag_"))
