# SPDX-License-Identifier: MIT
"""Checks of the starter's service, for test_fleet_guide.py. Each takes root's
shell on a machine where that service is installed and configured."""
RESTART = "systemctl restart firmware"


def use(shell, folder):
    shell.run("systemctl stop firmware && sed -i"
              f" 's|^db = .*|db = {folder}/gateway.db|'"
              " /etc/postbag/gateway.ini")


def define_data_partition(shell, is_present):
    shell.save("/run/systemd/system/data.mount", "[Mount]\nWhere=/data\n" + (
        "What=tmpfs\nType=tmpfs\n" if is_present
        else "What=/absent\nType=ext4\n"))
    shell.run("systemctl daemon-reload")


def reloads_without_procps(shell):
    shell.run(f"test ! -e /usr/bin/kill && {RESTART}")
    shell.run("systemctl reload firmware")


def recreates_only_its_own_folder(shell):
    shell.run("mount -t tmpfs tmpfs /srv")
    for folder in "/var/lib/postbag", "/var/lib/firmware", "/srv/postbag":
        use(shell, folder)
        shell.run(f"test ! -e /data && rm -rf {folder} && {RESTART}")
        modes = shell.output(f"stat -c %U:%a {folder} {folder}/gateway.db")
        assert modes.split() == ["firmware:700", "firmware:600"], modes


def waits_for_a_partition_that_a_script_mounts(shell):
    use(shell, "/data/postbag")
    shell.run(f"mkdir /data && ! {RESTART} && test ! -e /data/postbag")
    shell.run(f"mount -t tmpfs tmpfs /data && {RESTART}")
    modes = shell.output("stat -c %U:%a /data/postbag /data/postbag/*.db")
    assert modes.split() == ["firmware:700", "firmware:600"], modes
    shell.run("systemctl stop firmware && umount /data")


def starts_without_a_partition_that_it_does_not_use(shell):
    use(shell, "/var/lib/postbag")
    define_data_partition(shell, False)
    shell.run(RESTART)


def waits_for_its_own_partition(shell):
    """A new database below the mount point would hide the backlog."""
    use(shell, "/data/postbag")
    define_data_partition(shell, False)
    shell.run(f"rm -rf /data && ! {RESTART} && test ! -e /data/postbag")
    define_data_partition(shell, True)
    shell.run(f"{RESTART} && mountpoint /data"
              " && test -s /data/postbag/gateway.db")


CHECKS = (reloads_without_procps, recreates_only_its_own_folder,
          waits_for_a_partition_that_a_script_mounts,
          starts_without_a_partition_that_it_does_not_use,
          waits_for_its_own_partition)
