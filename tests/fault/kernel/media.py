# SPDX-License-Identifier: MIT
"""File systems on simulated storage, for power-cut tests in a qemu guest. Each
class knows how to simulate a power cut on its storage.

To cut the power:

- Call arm(), and wait until is_cut() returns true.
- If `needs_reboot` is set, kill qemu.
- Call finish(). It returns whether any unflushed writes were lost.
"""
import subprocess
from pathlib import Path

from volatile_disk import VolatileDisk

MIB = 1024 * 1024
# Loads a simulated NAND flash with 2 KiB pages and 128 KiB erase blocks. The
# caller appends the sizes of the partitions.
NANDSIM = "modprobe nandsim id_bytes=0x20,0xa1,0x00,0x15 parts="
UBIFS_MODULES = "modprobe -a ubi zstd lzo deflate ubifs"


class Medium:
    needs_reboot = True
    has_cache = True
    single_process = False
    # The possible lengths of the firmware's pause between commits. The test
    # picks one at random each time it starts the firmware.
    gaps_ms = (0,)

    def __init__(self, name, folder, dice):
        self.name, self.dice = name, dice
        self.file = Path(folder, name + ".img")
        self.path = f"/tmp/{name}"

    def power_on(self):
        """Returns the qemu arguments that attach this storage to the guest."""
        return []

    def close(self):
        pass

    def format(self, guest):
        """Prepares the file system, and leaves it mounted."""
        self.mount(guest)

    def arm(self, guest):
        pass

    def is_cut(self, guest):
        return True

    def kill_firmware(self, guest):
        """Kills the firmware, and waits until its last thread has closed the
        files."""
        guest.run(f"""
            pid=$(cat {self.path}.pid); kill -9 $pid || true
            while grep -s ^State: /proc/$pid/task/*/status | grep -qv zombie
            do sleep 0.05; done""")


class Disk(Medium):
    """A block device with a volatile write cache. The power is cut during a
    flush, when the cache holds the most unflushed data."""
    options = "noatime,lazytime"

    def __init__(self, name, folder, dice, mib=None):
        super().__init__(name, folder, dice)
        self.file.write_bytes(bytes((mib or self.mib) * MIB))
        subprocess.run([*self.mkfs.split(), self.file], check=True)
        self.socket = self.file.with_suffix(".sock")
        self.disk = VolatileDisk(self.socket, self.file.read_bytes())
        self.device = ("$(basename $(dirname"
                       f" $(grep -lx {name} /sys/block/vd*/serial)))")

    def close(self):
        self.disk.listener.close()

    def power_on(self):
        self.disk.power_on()
        return ["-drive", f"id={self.name},if=none,format=raw,"
                f"file=nbd:unix:{self.socket}", "-device",
                f"virtio-blk-pci,drive={self.name},serial={self.name}"]

    def mount(self, guest):
        guest.run(f"mkdir -p {self.path}; mount -t {self.type}"
                  f" -o {self.options} /dev/{self.device} {self.path}")

    def format(self, guest):
        """Mounts the disk, and fills all but 3 MiB with a ballast file."""
        self.mount(guest)
        guest.run(f"cd {self.path}; fallocate -l"
                  f" $(($(stat -f -c '%a * %S' .) - {3 * MIB})) ballast; sync")

    def arm(self, guest):
        self.disk.die_at_flush(self.dice.randrange(30))

    def is_cut(self, guest):
        return self.disk.is_dead

    def finish(self, guest):
        return self.disk.lose_cache(self.dice) > 0


class Ext4(Disk):
    type, mib = "ext4", 16
    mkfs = "/usr/sbin/mkfs.ext4 -q -b 4096 -m 0"


class F2fs(Disk):
    type, mib = "f2fs", 64
    mkfs = "/usr/sbin/mkfs.f2fs -q"

    def mount(self, guest):
        guest.run("modprobe -a crc32_generic f2fs")
        super().mount(guest)


class Jffs2OnNor(Medium):
    """JFFS2 on NOR flash. The flash is a file on the host, which the guest
    sees as the memory of a PCI device. JFFS2 writes to NOR flash at once, so a
    power cut loses no cached data."""
    has_cache = False
    single_process = True

    def __init__(self, *args):
        super().__init__(*args)
        self.file.write_bytes(b"\xff" * 4 * MIB)

    def power_on(self):
        return ["-object", "memory-backend-file,id=nor,share=on,size=4M,"
                f"mem-path={self.file}",
                "-device", "ivshmem-plain,memdev=nor,addr=1f"]

    def mount(self, guest):
        guest.run(f"""
            set -- $(sed -n 3p /sys/bus/pci/devices/0000:00:1f.0/resource)
            modprobe phram phram=nor,$1,{4 * MIB},65536; modprobe jffs2
            mkdir -p {self.path}; mount -t jffs2 mtd:nor {self.path}""")

    def finish(self, guest):
        return False


class Nand(Medium):
    """NAND flash that the guest's kernel simulates in its memory (nandsim). A
    reboot would erase it, so the guest keeps running during a power cut."""
    needs_reboot = False

    def format(self, guest):
        guest.run(f"[ -e /dev/mtd0 ] || {NANDSIM}48,32; mkdir {self.path}")


class Jffs2OnNand(Nand):
    """JFFS2 on NAND flash. A power cut must lose JFFS2's write buffer. To
    simulate that, finish() kills the firmware and copies the flash while the
    buffer is still unflushed. It then unmounts the file system, and writes the
    copy back to the flash."""
    single_process = True
    # In some runs, the firmware pauses between commits. Without a pause, the
    # next transaction would flush the previous commit at once. The test could
    # then not detect that a commit was never synced.
    gaps_ms = (0, 150)
    DUMP = "/usr/sbin/nanddump -q --noecc --oob --bb=dumpbad /dev/mtd1"

    def format(self, guest):
        super().format(guest)
        # Delay the periodic writeback, which could flush JFFS2's write buffer
        # while finish() copies the flash.
        guest.run("modprobe jffs2\n"
                  "echo 360000 >/proc/sys/vm/dirty_writeback_centisecs")
        self.mount(guest)

    def mount(self, guest):
        guest.run(f"mount -t jffs2 mtd1 {self.path}")

    def finish(self, guest):
        self.kill_firmware(guest)
        return "differ" in guest.run(f"""
            kill -9 $(pidof jffs2_gcd_mtd1)
            while pidof jffs2_gcd_mtd1; do sleep 0.05; done
            {self.DUMP} -f /tmp/cut; umount {self.path}
            {self.DUMP} -f /tmp/unmounted
            [ "$(md5sum </tmp/cut)" = "$(md5sum </tmp/unmounted)" ] ||
                echo differ
            /usr/sbin/flash_erase -q /dev/mtd1 0 0
            /usr/sbin/nandwrite -q --noecc --oob /dev/mtd1 /tmp/cut""")


class Ubifs(Nand):
    """UBIFS, with power cuts that its debug switch tst_recovery simulates. The
    kernel picks a write or an erase as the moment of the cut. If it is a
    write, the kernel damages the data. All later writes and erases fail."""
    SWITCH = "/sys/kernel/debug/ubifs/ubi0_0/tst_recovery"

    def format(self, guest):
        super().format(guest)
        guest.run(f"""
            mount -t debugfs none /sys/kernel/debug; {UBIFS_MODULES}
            /usr/sbin/ubiattach -m 0 -d 0 -b 1
            /usr/sbin/ubimkvol /dev/ubi0 -N data -m""")
        self.mount(guest)

    def mount(self, guest):
        """Mounts UBIFS in a state in which a power cut comes without delay.

        Once per mount, at the first write under tst_recovery, the kernel
        decides whether to delay the simulated cut for a long time. It chooses
        a delay in half of the mounts. So this method remounts until the kernel
        chooses no delay.
        """
        guest.run(f"""
            dmesg -n 1
            for try in $(seq 40); do
                mount -t ubifs ubi0:data {self.path}; dmesg -c >/dev/null
                echo 1 >{self.SWITCH}
                touch {self.path} && sync {self.path} || true
                echo 0 >{self.SWITCH}
                dmesg | grep -q failing || exit 0
                umount {self.path}
            done; exit 1""")

    def arm(self, guest):
        guest.run(f"echo 1 >{self.SWITCH}")

    def is_cut(self, guest):
        return guest.attempt("dmesg | grep -q 'Power cut emulated'")[0] == 0

    def finish(self, guest):
        self.kill_firmware(guest)
        return "buffer was corrupted" in guest.run(f"""
            dmesg; umount {self.path}
            /usr/sbin/ubidetach -m 0; /usr/sbin/ubiattach -m 0 -d 0 -b 1""")
