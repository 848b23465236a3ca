# SPDX-License-Identifier: MIT
"""Helpers that mount file systems in a private namespace.  A tmpfs serves as a
small disk.  A bind mount lets a cloned gateway see its own files under the
path of the original gateway."""
import contextlib
import ctypes

CLONE_NEWNS = 0x20000
MS_BIND, MS_REC, MS_PRIVATE = 0x1000, 0x4000, 0x40000
MNT_DETACH = 2
libc = ctypes.CDLL(None, use_errno=True)


def mount(source, target, kind=None, flags=0, data=None):
    if libc.mount(source.encode(), target.encode(), kind,
                  ctypes.c_ulong(flags), data) != 0:
        raise OSError(ctypes.get_errno(), "mount", target)


def isolate():
    """Enters a private mount namespace, so that later mounts end with this
    process.  Returns False if that is not permitted."""
    with contextlib.suppress(OSError):
        if libc.unshare(CLONE_NEWNS) == 0:
            mount("none", "/", flags=MS_REC | MS_PRIVATE)
            return True
    return False


def small_disk(folder, size):
    mount("none", folder, b"tmpfs", data=b"size=%d" % size)


def seeing(folder, place):
    """Returns a command prefix that bind-mounts `folder` at `place`."""
    return ["unshare", "--mount", "sh", "-c",
            'mount --no-mtab --bind "$1" "$2" && shift 2 && exec "$@"', "-",
            folder, place]


def unmount(folder):
    libc.umount2(folder.encode(), MNT_DETACH)
