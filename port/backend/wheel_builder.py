# SPDX-License-Identifier: MIT
"""A PEP 517 backend, so that pip needs no package index to build this."""
import base64
import hashlib
import io
import tarfile
import tomllib
import zipfile
from pathlib import Path

PROJECT = tomllib.loads(Path("pyproject.toml").read_text("utf-8"))["project"]
NAME = f"postbag_backend-{PROJECT['version']}"
SOURCES = sorted(str(path) for path in Path("postbag_backend").rglob("*")
                 if path.is_file() and "__pycache__" not in path.parts)


def lines(*texts: str) -> bytes:
    """The texts as the lines of a file."""
    return "".join(text + "\n" for text in texts).encode()


def metadata() -> bytes:
    """The package's core metadata, from pyproject.toml and the manual."""
    extras = PROJECT["optional-dependencies"]
    return lines(
        "Metadata-Version: 2.1", f"Name: {PROJECT['name']}",
        f"Version: {PROJECT['version']}", f"Summary: {PROJECT['description']}",
        "License: MIT", f"Requires-Python: {PROJECT['requires-python']}",
        *(f"Requires-Dist: {need}" for need in PROJECT["dependencies"]),
        *(f"Provides-Extra: {extra}" for extra in extras),
        *(f'Requires-Dist: {need}; extra == "{extra}"'
          for extra in extras for need in extras[extra]),
        "Description-Content-Type: text/markdown", "",
        Path("README.md").read_text("utf-8"))


def record(name: str, data: bytes) -> str:
    """A file's line in the wheel's RECORD."""
    digest = base64.urlsafe_b64encode(hashlib.sha256(data).digest())
    return f"{name},sha256={digest.decode().rstrip('=')},{len(data)}"


def build_wheel(wheel_directory: str, config_settings: object = None,
                metadata_directory: str | None = None) -> str:
    """The hook of PEP 517 that builds a wheel."""
    return write_wheel(wheel_directory,
                       {name: Path(name).read_bytes() for name in SOURCES})


def build_editable(wheel_directory: str, config_settings: object = None,
                   metadata_directory: str | None = None) -> str:
    """The hook of PEP 660 that builds a wheel which points to this folder."""
    return write_wheel(wheel_directory,
                       {"postbag_backend.pth": lines(str(Path.cwd()))})


def write_wheel(wheel_directory: str, files: dict[str, bytes]) -> str:
    """Writes these files and the metadata, and returns the wheel's name."""
    info = f"{NAME}.dist-info"
    files[f"{info}/LICENSE"] = Path("LICENSE").read_bytes()
    files[f"{info}/METADATA"] = metadata()
    files[f"{info}/WHEEL"] = lines(
        "Wheel-Version: 1.0", "Generator: postbag", "Root-Is-Purelib: true",
        "Tag: py3-none-any")
    files[f"{info}/entry_points.txt"] = lines(
        "[console_scripts]", *map(" = ".join, PROJECT["scripts"].items()))
    files[f"{info}/RECORD"] = lines(
        *(record(*file) for file in files.items()), f"{info}/RECORD,,")
    path = Path(wheel_directory, f"{NAME}-py3-none-any.whl")
    with zipfile.ZipFile(path, "w") as wheel:
        for name, data in files.items():
            entry = zipfile.ZipInfo(name)
            entry.external_attr = 0o100644 << 16
            wheel.writestr(entry, data)
    return path.name


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    """The hook of PEP 517 that builds a source archive."""
    path = Path(sdist_directory, f"{NAME}.tar.gz")
    with tarfile.open(path, "w:gz") as sdist:
        for name in (*SOURCES, "wheel_builder.py", "pyproject.toml",
                     "README.md", "LICENSE"):
            sdist.add(name, f"{NAME}/{name}")
        entry = tarfile.TarInfo(f"{NAME}/PKG-INFO")
        entry.size = len(metadata())
        sdist.addfile(entry, io.BytesIO(metadata()))
    return path.name
