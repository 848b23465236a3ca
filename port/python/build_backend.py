# SPDX-License-Identifier: MIT
"""A PEP 517 backend, so that pip needs no package index to install this."""
from __future__ import annotations

import base64
import hashlib
import io
import re
import tarfile
import zipfile
from pathlib import Path

PROJECT = dict(re.findall(r'^([\w-]+) = "(.*)"$',
                          Path("pyproject.toml").read_text("utf-8"), re.M))
NAME = f"postbag-{PROJECT['version']}"
METADATA = f"""Metadata-Version: 2.1
Name: postbag
Version: {PROJECT['version']}
Summary: {PROJECT['description']}
License: MIT
Requires-Python: {PROJECT['requires-python']}
""".encode()
WHEEL = b"""Wheel-Version: 1.0
Generator: postbag
Root-Is-Purelib: true
Tag: py3-none-any
"""


def build_wheel(wheel_directory: str, config_settings: object = None,
                metadata_directory: str | None = None) -> str:
    # Type checkers read the annotations only of a package with py.typed.
    files = {"postbag/__init__.py": Path("postbag.py").read_bytes(),
             "postbag/py.typed": b"",
             f"{NAME}.dist-info/LICENSE": Path("LICENSE").read_bytes(),
             f"{NAME}.dist-info/METADATA": METADATA,
             f"{NAME}.dist-info/WHEEL": WHEEL}
    record = f"{NAME}.dist-info/RECORD"
    lines = [f"{record},,\n"]
    for name, data in files.items():
        digest = base64.urlsafe_b64encode(hashlib.sha256(data).digest())
        lines.append(
            f"{name},sha256={digest.decode().rstrip('=')},{len(data)}\n")
    files[record] = "".join(lines).encode()
    path = Path(wheel_directory, f"{NAME}-py3-none-any.whl")
    with zipfile.ZipFile(path, "w") as wheel:
        for name, data in files.items():
            entry = zipfile.ZipInfo(name)
            entry.external_attr = 0o100644 << 16
            wheel.writestr(entry, data)
    return path.name


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    path = Path(sdist_directory, f"{NAME}.tar.gz")
    with tarfile.open(path, "w:gz") as sdist:
        for name in ("postbag.py", "build_backend.py", "pyproject.toml",
                     "LICENSE"):
            sdist.add(name, f"{NAME}/{name}")
        entry = tarfile.TarInfo(f"{NAME}/PKG-INFO")
        entry.size = len(METADATA)
        sdist.addfile(entry, io.BytesIO(METADATA))
    return path.name
