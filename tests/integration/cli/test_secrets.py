# SPDX-License-Identifier: MIT
"""Tests where a secret may have a mode that lets all users read it."""
import os
import shlex
import subprocess
import unittest

from harness import CliTest, DEADLINE_S, OK, POSTBAG, USAGE

NOTICE = "read-only mount"


class Secrets(CliTest):
    def setUp(self) -> None:
        super().setUp()
        self.init()
        os.chmod(self.folder, 0o755)
        self.inner = self.path("outer/inner")
        os.makedirs(self.inner)
        self.close_outer(0o755)
        self.secret = self.write("outer/inner/secret", "x", 0o644)

    def close_outer(self, mode: int) -> None:
        os.chmod(self.inner, 0o755)
        os.chmod(self.path("outer"), mode)

    def config(self, lines: str, name: str = "relay.ini") -> str:
        return self.write(name, f"[postbag]\ndb = {self.db}\n[mqtt]\n"
                          "uri = tcp://127.0.0.1:1\nclient_id = x\n"
                          f"username = x\n{lines}\n")

    def check(self, config: str, code: int) -> str:
        result = self.run_cli("relay", "--check", "--config", config)
        self.assertEqual(result.returncode, code, result.err)
        return str(result.err)

    def check_mounted(self, script: str, config: str, code: int) -> str:
        """Runs `script` and then the check in a mount namespace."""
        unshare = ["unshare", "--mount", "--propagation=private"]
        if subprocess.run([*unshare, "true"], capture_output=True,
                          check=False).returncode != 0:
            self.skipTest("needs a mount namespace")
        command = shlex.join([POSTBAG, "relay", "--check", "--config", config])
        result = subprocess.run(
            [*unshare, "sh", "-ec", f"{script}; exec {command}"], text=True,
            cwd=self.folder, capture_output=True, timeout=DEADLINE_S,
            check=False)
        self.assertEqual(result.returncode, code, result.stderr)
        return result.stderr

    def volume(self, mode: str) -> str:
        """Returns a script that mounts outer/inner as Kubernetes would."""
        self.write("source", "x")
        return ("mount -n -t tmpfs -o mode=755 none outer/inner;"
                " mkdir -m 755 outer/inner/..data;"
                " install -m 644 relay.ini outer/inner/relay.ini;"
                " install -m 644 source outer/inner/..data/secret;"
                " ln -s ..data/secret outer/inner/secret;"
                f" mount -n -o remount,bind,{mode} outer/inner")

    def test_file_below_a_closed_folder_is_accepted_in_silence(self) -> None:
        config = self.config(f"password_file = {self.secret}")
        for mode in (0o700, 0o750, 0o754):
            self.close_outer(mode)
            self.assertEqual(self.check(config, OK), "")
        for mode in (0o755, 0o711):
            self.close_outer(mode)
            self.assertIn("chmod o=", self.check(config, USAGE))

    def test_symbolic_link_is_judged_by_its_target(self) -> None:
        self.close_outer(0o700)
        os.symlink(self.secret, self.path("inward"))
        self.check(self.config(f"password_file = {self.path('inward')}"), OK)
        outward = os.path.join(self.inner, "outward")
        os.symlink(self.write("open", "x", 0o644), outward)
        self.check(self.config(f"password_file = {outward}"), USAGE)
        self.check(self.config(f"password_file = {self.inner}/../../open"),
                   USAGE)

    def test_file_with_a_second_name_is_refused(self) -> None:
        self.close_outer(0o700)
        os.link(self.secret, self.path("open"))
        self.check(self.config(f"password_file = {self.secret}"), USAGE)

    def test_password_in_the_file_must_be_closed_to_groups_too(self) -> None:
        config = self.config("password = x", "outer/inner/relay.ini")
        self.close_outer(0o700)
        self.assertEqual(self.check(config, OK), "")
        self.close_outer(0o750)
        self.assertIn("chmod 600", self.check(config, USAGE))

    def test_warnings_spare_a_file_in_a_closed_folder(self) -> None:
        token = self.config("", "outer/inner/relay.ini")
        combined = self.config(f"cert_file = {self.secret}")
        for mode in (0o755, 0o700):
            self.close_outer(mode)
            for config in (token, combined):
                result = self.run_cli("relay", "--check", "--config", config)
                self.assertEqual(b"chmod o=" in result.stderr, mode == 0o755)

    def test_read_only_mount_is_accepted_with_one_notice(self) -> None:
        config = self.config(
            f"password_file = {self.secret}\n[forward site]\n"
            "uri = tcp://127.0.0.1:2\nfilter = a/#\nusername = x\n"
            f"password_file = {self.secret}")
        text = self.check_mounted(self.volume("ro"), config, OK)
        self.assertEqual(text.count(NOTICE), 1, text)
        self.assertNotIn("chmod", text)

    def test_password_in_a_file_on_a_read_only_mount_is_accepted(self) -> None:
        self.config("password = x")
        self.assertIn(NOTICE, self.check_mounted(
            self.volume("ro"), "outer/inner/relay.ini", OK))

    def test_writable_mount_is_refused(self) -> None:
        config = self.config(f"password_file = {self.secret}")
        self.check_mounted(self.volume("rw"), config, USAGE)

    def test_link_out_of_a_read_only_mount_is_refused(self) -> None:
        config = self.config(f"password_file = {self.secret}")
        self.check_mounted(
            "mount -n -t tmpfs -o mode=755 none outer/inner;"
            f" ln -s {self.write('open', 'x', 0o644)} outer/inner/secret;"
            " mount -n -o remount,bind,ro outer/inner", config, USAGE)

    def test_read_only_view_of_the_root_file_system_is_refused(self) -> None:
        """systemd's ProtectSystem makes /etc read-only for one service."""
        if os.stat(self.folder).st_dev != os.stat("/").st_dev:
            self.skipTest("the temporary folder has a file system of its own")
        config = self.config(f"password_file = {self.secret}")
        self.assertIn("chmod o=", self.check_mounted(
            "mount -n --bind outer outer; mount -n -o remount,bind,ro outer",
            config, USAGE))


if __name__ == "__main__":
    unittest.main()
