# SPDX-License-Identifier: MIT
# ctest: slow_asan
"""Tests the configuration file and the database that `postbag setup` creates.
Most tests use --offline and need no broker."""
import configparser
import glob
import os
import pty
import pwd
import re
import shlex
import subprocess
import tempfile
import unittest

from harness import (ERROR, LOCKED, OK, POSTBAG, USAGE, Relay, RelayCase,
                     rig, wait_for)

import pages

URL = "tcp://127.0.0.1:1"
OFFLINE = f"{URL} --offline --remote"
# This script mocks a system that has no init, no machine id and no persistent
# storage.
BARE = """for folder in /etc /run /var/lib /srv /data; do
    [ ! -d $folder ] || mount -t tmpfs none $folder
done; mkdir /etc/init.d
"""
needs_root = unittest.skipUnless(os.geteuid() == 0, "not permitted: chown")


def options(text):
    """Returns the file's options, including the receipt options that are
    commented out."""
    parser = configparser.ConfigParser(interpolation=None)
    text = text.replace("receipt_topic = none\n", "")
    parser.read_string(re.sub(r"(?m)^# (receipt_\w+ =)", r"\1", text))
    return {key: value for section in parser.values()
            for key, value in section.items()}


class SetupCase(RelayCase):
    def setUp(self):
        super().setUp()
        self.db = self.path("data/new.db")
        self.ini = self.path("etc/new.ini")

    def words(self, *flags, url=URL):
        return ["setup", url, "--db", self.db, "--config", self.ini,
                *rig.offline(*flags)]

    def setup(self, *flags, **more):
        result = self.run_cli(*self.words(*flags, **more))
        self.assertEqual(result.returncode, OK, result.err)
        return result.out

    def text(self):
        with open(self.ini, encoding="utf-8") as file:
            return file.read()

    def fails(self, code, word, *flags, **more):
        self.refused(code, word, *self.words(*flags, **more))
        self.assertEqual(glob.glob(glob.escape(self.ini) + "*"), [])

    def in_mount_namespace(self, script, **streams):
        """Runs a shell script in a new mount namespace; "$0" is postbag."""
        command = ["unshare", "--map-root-user", "--mount"]
        if subprocess.run([*command, "true"], capture_output=True,
                          check=False).returncode != 0:
            self.skipTest("not permitted: unshare --mount")
        return subprocess.run([*command, "sh", "-ec", script, POSTBAG],
                              cwd=self.folder, text=True, check=False,
                              **(streams or {"capture_output": True}))


class Session(SetupCase):
    def test_relay_ends_setups_subscription_if_the_filter_was_narrowed(self):
        broker = self.broker("allow_anonymous true", "log_type all")
        result = self.run_cli("setup", broker.uri(), "--name", "a", "--db",
                              self.db, "--config", self.ini, "--no-receipts")
        self.assertEqual(result.returncode, OK, result.err)
        self.write(self.ini, self.text().replace("cmd/#", "cmd/valve")
                   + f"[postbag]\nrun_dir = {self.run_dir}\n", 0o600)
        relay = Relay(self.ini, self.path("relay.log"))
        self.addCleanup(relay.close)
        relay.wait_err("inbound link: subscribed")
        for name in "other", "valve":
            subprocess.run(
                ["mosquitto_pub", "-h", "127.0.0.1", "-p", str(broker.port),
                 "-q", "1", "-t", f"gw/a/cmd/{name}", "-m", '{"id":"1"}'],
                check=True)
        wait_for(lambda: self.sql("SELECT 1 FROM inbox"), "the command")
        self.assertNotRegex(broker.err(), "Sending PUBLISH .*cmd/other")


class File(SetupCase):
    def test_generated_configurations_cause_no_warning_when_checked(self):
        for flags in ([], ["--receipts"], ["--metered", "--remote"]):
            with self.subTest(flags):
                self.ini = self.path(f"{len(flags)}.ini")
                self.setup("--name", "gw1", *flags)
                result = self.run_cli("relay", "--check", "-c", self.ini)
                self.assertEqual((result.returncode, result.stderr), (OK, b""))

    def test_setup_writes_the_same_settings_as_the_shipped_ini_files(self):
        for name, flags in (("production", []), ("cellular", ["--metered"])):
            self.ini = self.path(f"{name}.ini")
            self.db = "/var/lib/postbag/gateway.db"
            self.setup("--ca-file", "/etc/postbag/ca.pem", "--password-file",
                       "/etc/postbag/password", *flags,
                       url="ssl://broker.example.com:8883")
            ours = options(self.text())
            self.assertEqual(ours.pop("inbox_max_bytes"), "64M")
            self.assertEqual(ours.pop("identity"), "id")  # for a fallback
            self.assertEqual(
                ours, options(pages.read(f"port/dist/{name}.ini")))

    def test_setup_lets_bulk_leave_faster_only_with_receipts(self):
        for flags, rate in (([], "100"), (["--receipts"], "500"),
                            (["--receipts", "--metered"], "500")):
            with self.subTest(flags=flags):
                self.ini = self.path(f"{len(flags)}.ini")
                self.setup("--name", "gw1", *flags)
                self.assertEqual(options(self.text())["bulk_rate"], rate)

    def test_offline_setup_writes_bundles_only_if_metered_and_remote(self):
        for flags in (["--metered"], ["--metered", "--receipts"], ["--remote"],
                      ["--metered", "--remote"]):
            with self.subTest(flags):
                self.ini = self.path(f"{flags}.ini")
                out = self.setup("--name", "gw1", *flags)
                written = options(self.text())
                has_bundles = flags == ["--metered", "--remote"]
                self.assertEqual(written.get("bundle_topic"),
                                 "gw/gw1/bundle" if has_bundles else None)
                self.assertEqual("receipt_window" in written, has_bundles)
                self.assertEqual("Other subscribers" in out, has_bundles)
                self.assertNotIn("key_order", written)

    def test_cellular_guide_has_the_options_that_bundles_change(self):
        files = []
        for mode in "--remote", "--receipts":
            self.ini = self.path(f"{mode}.ini")
            self.setup("--name", "NAME", "--metered", mode)
            files.append(options(self.text()))
        for name in "keep_s", "topic_prefixes", "filter":  # of --remote
            for file in files:
                file.pop(name, None)
        self.assertEqual(pages.bundle_options(), {
            name: (files[0].get(name), files[1].get(name))
            for name, _ in files[0].items() ^ files[1].items()})

    def test_openwrt_and_production_files_differ_in_only_five_options(self):
        ours, usual = (options(pages.read(f"port/dist/{name}.ini")).items()
                       for name in ("openwrt/postbag", "production"))
        self.assertEqual({key for key, _ in ours ^ usual},
                         {"device", "db", "max_bytes", "inbox_max_bytes",
                          "checkpoint_frames"})

    def test_setup_leaves_the_keep_alive_at_its_default_for_a_websocket(self):
        for i, (url, keepalive) in enumerate((
                ("tcp://a", "230s"), ("mqtts://a", "230s"),
                ("ws://a/mqtt", None), ("WSS://a/mqtt", None),
                ("ssl://a,wss://b/mqtt", None))):
            for flags in [], ["--metered"]:
                with self.subTest(url, flags=flags):
                    self.ini = self.path(f"{i}{flags}.ini")
                    self.setup("--name", "gw1", *flags, url=url)
                    self.assertEqual(options(self.text()).get("keepalive_s"),
                                     keepalive)
                    self.ok("relay", "--check", "-c", self.ini)

    def test_offline_setup_can_write_a_file_for_mqtt_311(self):
        self.assertIn("MQTT 3.1.1 has these costs",
                      self.setup("--mqtt-version", "3.1.1"))
        self.assertEqual(options(self.text())["mqtt_version"], "4")

    def test_config_check_warns_of_an_unusable_password_file_or_ca_file(self):
        secret = self.write("secret", "x", 0o600)
        ca_file = self.write("ca.pem", "x")
        self.setup("--name=a", "--password-file", secret, "--ca-file", ca_file,
                   url="ssl://a")
        self.ok("relay", "--check", "-c", self.ini)
        for text, words in (("", "is empty"), ("\n", "is not one line"),
                            ("a\nb", "is not one line"),
                            ("x" * 2**21, "is too large")):
            self.write("secret", text, 0o600)
            result = self.run_cli("relay", "--check", "-c", self.ini)
            self.assertEqual(result.returncode, OK)
            self.assertIn(f"warning: password_file: {secret}: {words}",
                          result.err)
        self.write("ca.pem", "")
        self.assertIn(f"warning: ca_file: {ca_file}: is empty",
                      self.run_cli("relay", "--check", "-c", self.ini).err)

    def test_config_check_warns_if_the_filters_of_two_consumers_overlap(self):
        self.setup("--name", "gw1")
        for wanted, overlaps in (("gw/gw1/cmd/x", False), ("gw/+/cmd", True),
                                 ("gw/gw1/cmd/#", True),
                                 ("#", True), ("$share/g/gw/+/+/x", True),
                                 ("gw/gw1/config/#", False), ("gw/+", False)):
            with self.subTest(wanted):
                ini = self.write("two.ini", self.text() + "[consumer x]\n"
                                 f"filter = {wanted}\nexec = true\n")
                result = self.run_cli("relay", "--check", "-c", ini)
                self.assertEqual(result.returncode, OK, result.err)
                self.assertEqual("[consumer commands] and [consumer x] overlap"
                                 in result.err, overlaps)

    def test_offline_setup_needs_a_choice_about_receipts(self):
        self.refused(USAGE, "add --remote", "setup", URL, "--offline",
                     "--name=a", "--db", self.db, "--config", self.ini)
        for flag in "--remote", "--receipts":
            self.fails(USAGE, f"contradicts {flag}", flag, "--no-receipts")
        self.assertFalse(os.path.exists(self.path("data")))

    def test_each_mode_writes_the_lines_that_a_fallback_needs(self):
        for flags, has_receipts, is_remote in (
                ([], False, False), (["--receipts"], True, False),
                (["--remote"], True, True),
                (["--receipts", "--remote"], True, True)):
            self.ini = self.path(f"{flags}.ini")
            self.setup("--name", "gw1", *flags)
            lines = self.text().split("\n")
            self.assertLessEqual(
                {"source = /gateways/gw1", "reply_topics = gw/gw1/res/#",
                 "reply_dead = 1"}, set(lines))
            self.assertEqual(lines.count("identity = id"), 1 + is_remote)
            self.assertEqual("receipt_topics = gw/gw1/#" in lines,
                             has_receipts)
            self.assertEqual("keep_s = 7d" in lines, is_remote)
            self.assertEqual("topic_prefixes = gw/gw1/" in lines, is_remote)

    def test_setup_says_whether_receipts_are_on(self):
        out = self.setup("--name", "gw1")
        self.assertEqual(re.findall("(?m)^receipt.*", self.text()),
                         ["receipt_topic = none"])
        self.assertIn("safe only as far as the broker", out)
        self.ini = self.path("with.ini")
        out = self.setup("--name", "gw1", "--receipts")
        self.assertIn("Receipts are on", out)
        self.assertIn("\nreceipt_topics = gw/gw1/#\n", self.text())

    def test_setup_names_the_traffic_of_receipts_and_how_to_lower_it(self):
        self.assertNotIn("MB a month", self.setup("--name", "gw1"))
        for flags, mb in ((["--remote"], 26), (["--receipts"], 26),
                          (["--remote", "--metered"], 3)):
            self.ini = self.path(f"with{flags[-1]}.ini")
            out = self.setup("--name", "gw1", *flags)
            interval = options(self.text())["receipt_s"]
            self.assertRegex(out, f"receipt_s = {interval},.* {mb} MB a month")
            self.assertIn("A longer receipt_s", out)

    def test_setup_says_what_a_restore_loses_without_the_remote_flag(self):
        for flags in ([], ["--receipts"], ["--remote"]):
            self.ini = self.path(f"with{flags}.ini")
            out = self.setup("--name", "gw1", *flags)
            self.assertEqual("run setup with --remote" in out,
                             flags != ["--remote"], out)

    def test_commented_out_keep_s_option_is_valid_once_uncommented(self):
        self.setup("--name", "gw1", "--receipts")
        self.assertNotIn("keep_s", options(self.text()))
        text = self.text().replace("\n# keep_s = ", "\nkeep_s = ")
        self.assertEqual(options(text)["keep_s"], "7d")
        with open(self.ini, "w", encoding="utf-8") as file:
            file.write(text)
        result = self.run_cli("relay", "--check", "-c", self.ini)
        self.assertEqual((result.returncode, result.stderr), (OK, b""))

    def test_advice_to_switch_receipts_on_leads_to_a_valid_file(self):
        out = self.setup("--name", "gw1")
        self.assertIn('delete the line "receipt_topic = none"', out)
        text = self.text().replace("\nreceipt_topic = none\n", "\n")
        self.write(self.ini, text.replace("\n# receipt_", "\nreceipt_"))
        self.assertEqual(options(self.text())["receipt_topic"],
                         "gw/gw1/receipts")
        result = self.run_cli("relay", "--check", "-c", self.ini)
        self.assertEqual((result.returncode, result.stderr), (OK, b""))

    def test_setup_creates_no_database_if_the_device_name_is_a_variable(self):
        out = self.setup("--name", "${device}", "--owner", "firmware",
                         "--password-file", "/${device}/${x}")
        self.assertFalse(os.path.exists(self.path("data")))
        for command in "mkdir -p", "chmod 700", "chown firmware":
            self.assertIn(f"    {command} {self.path('data')}/\n", out)
        ini = self.write("device.ini", self.text().replace(
            "= machine-id", "= env:SERIAL"))
        result = self.run_cli("relay", "--check", "-c", ini,
                              env={"SERIAL": "s7"})
        self.assertEqual(result.returncode, OK, result.err)
        self.assertIn("password_file: /s7/${x} is missing", result.err)

    def test_setup_overwrites_no_file(self):
        self.ini = self.write("mine.ini", "mine")
        self.refused(ERROR, "overwrites no file", *self.words("--name=a"))
        self.assertEqual(self.text(), "mine")
        self.ini = self.path("link.ini")
        os.symlink(self.path("target"), self.ini)
        self.refused(ERROR, "overwrites no file", *self.words("--name=a"))
        self.assertFalse(os.path.exists(self.path("target")))

    def test_configuration_file_is_private_if_it_contains_a_username(self):
        self.setup("--username", "token")
        self.assertEqual(os.stat(self.ini).st_mode & 0o777, 0o600)

    def test_setup_reports_a_world_readable_or_missing_password_file(self):
        os.chmod(self.folder, 0o755)
        secret = self.write("secret", "x", 0o644)
        self.fails(USAGE, "setup: password_file: all users can read",
                   "--name=a", "--password-file", secret)
        os.unlink(secret)
        result = self.run_cli(*self.words("--name=a", "--password-f", secret))
        self.assertIn(f"{secret} is missing", result.err)

    def test_relative_paths_work_from_any_folder(self):
        subprocess.run([POSTBAG, "setup", URL, *rig.offline(), "--name", "a",
                        "--db", "rel.db", "--config", "./rel.ini"],
                       cwd=self.folder, check=True, capture_output=True)
        self.ok("put", "--config", self.path("rel.ini"), "t", "-m", "x")
        self.assertEqual(len(self.json("ls", self.path("rel.db"))), 1)


class OddInput(SetupCase):
    def test_names_with_special_characters_reach_the_broker_intact(self):
        broker = self.broker("allow_anonymous true", "log_type all")
        for i, name in enumerate(("a b", "Zähler 7", "a;b=c", "[x]", "'q'",
                                  'a"b', "none", "$HOME", "%n%s", "$(id)",
                                  '"q"', "a ;b")):
            with self.subTest(name):
                self.ini = self.path(f"{i}.ini")
                self.setup("--name", name, url=broker.uri())
                result = self.run_cli("doctor", "--end-to-end", "-c", self.ini)
                self.assertEqual(result.returncode, OK, result.err)
                self.assertIn(f"from {name} (d0, q1, r0, m1, "
                              f"'gw/{name}/health'", broker.err())
                self.assertIn(f"\tgw/{name}/cmd/# (QoS 1)", broker.err())

    def test_user_names_reach_the_broker_intact(self):
        broker = self.broker("allow_anonymous true", "log_type all")
        for i, name in enumerate(('"u"', "u # 1", "u #2", "u #")):
            self.ini = self.path(f"{i}.ini")
            self.setup("--name=a", "--username", name, url=broker.uri())
            self.run_cli("doctor", "--end-to-end", "-c", self.ini)
            self.assertIn(f"u'{name}')", broker.err())

    def test_paths_with_special_characters_are_written_and_quoted_intact(self):
        for name in ("a b", "a #b", "a ;b", "it's", '"x" #', "'\" ;x", "%n",
                     "${HOME}", "$${x}", "a ", "ü=[x]", "$(id)`id`"):
            with self.subTest(name):
                self.db = self.path(f"db {name}/{name}")
                self.ini = self.path(f"ini {name}")
                out = self.setup("--name", "gw1")
                self.ok("put", "--config", self.ini, "t", "-m", "x")
                self.assertEqual(len(self.json("ls", self.db)), 1)
                command, = re.findall(r"postbag relay .*", out)
                self.assertEqual(shlex.split(command)[3:], [self.ini])

    def test_setup_refuses_invalid_names_paths_and_urls(self):
        for word, *flags in (
                ("control", "--name", "a\n[mqtt]\nproxy = http://x"),
                ("control", "--name", "a", "--ca-file", "x\nproxy = y"),
                ("control", "--username", "a\rb"),
                ('"/"', "--name", "a/b"), ('"#"', "--name", "#"),
                ('"+"', "--username", "a+b"), ('","', "--name", "a,b"),
                ("empty", "--name", ""), ("longer", "--name", "x" * 201),
                ("cannot be written", "--name", "'\"\u201d ;b"),
                ("with a blank", "--name", " a"),
                ("pattern", "--name", "a", "--db", self.path("*.db")),
                ("must name a file", "--name", "a", "--db", self.folder),
                ("same file", "--name", "a", "--db", self.ini),
                ("ssl://", "--name", "a", "--ca-file", "ca.pem"),
                ("no user", "--name", "a", "--owner", "no such user"),
                ("give --name", "--cert-file", self.path("none.pem")),
                ("give --name", "--cert-file", "/dev/zero")):
            with self.subTest(flags):
                self.fails(USAGE, word, *flags)
                self.assertFalse(os.path.exists(self.db))
        self.fails(USAGE, "must begin with", "--name=a", url="127.0.0.1")
        self.refused(USAGE, "needs --offline", "setup", URL, "-c", self.ini,
                     "--db", self.db, "--name", "${device}")


class Database(SetupCase):
    def test_the_database_is_private_whatever_the_umask(self):
        self.addCleanup(os.umask, os.umask(0))
        self.setup("--name", "gw1")
        for path in glob.glob(self.db + "*"):
            self.assertEqual(os.stat(path).st_mode & 0o777, 0o600, path)
        self.assertEqual(self.ok("verify", self.db).split()[-1], "sound")

    def test_a_new_database_has_small_pages(self):
        self.setup("--name", "gw1")
        self.assertEqual(self.sql("PRAGMA page_size"), [(1024,)])
        self.db, self.ini = self.write("empty.db", ""), self.path("empty.ini")
        self.setup("--name", "gw1")
        self.assertEqual(self.sql("PRAGMA page_size"), [(1024,)])

    def test_an_existing_database_keeps_its_data(self):
        self.db = self.path("gw.db")
        self.sql("CREATE TABLE mine AS SELECT 42")
        message = self.put("t", "x")
        self.assertIn("kept", self.setup("--name", "gw1"))
        self.assertEqual(self.sql("SELECT * FROM mine"), [(42,)])
        self.assertEqual(self.sql("PRAGMA page_size"), [(4096,)])
        self.assertEqual([row["id"] for row in self.json("ls", self.db)],
                         [message])

    def test_rules_apply_at_once_if_no_relay_has_used_the_database(self):
        self.db = self.path("own.db")
        self.sql("CREATE TABLE mine(x)")
        self.setup("--name=gw1", "--remote")
        self.refused(ERROR, "topic_prefixes", "put", self.db, "t", "-m", "x")
        self.assertEqual(self.status()["receipts"], 1)

    def test_setup_warns_of_a_second_writer_only_if_other_tables_exist(self):
        self.db = self.path("gw.db")
        self.assertNotIn("second writer",
                         self.run_cli(*self.words("--name=a")).err)
        os.unlink(self.ini)
        self.sql("CREATE TABLE mine(x)")
        self.assertIn("second writer",
                      self.run_cli(*self.words("--name=a")).err)

    def test_receipts_stay_on_while_a_message_waits_for_one(self):
        self.db = self.path("gw.db")
        self.put("t", "x")
        relay = self.relay(self.broker().port,
                           more="[postbag]\nreceipt_topic = r")
        self.wait_for_status(unconfirmed=1)
        self.assertEqual(relay.stop(), OK)
        self.fails(ERROR, "wait for a receipt", "--name", "gw1")
        self.assertIn("Receipts are on", self.setup("--name=gw1", "--remote"))

    def test_setup_can_be_run_again_after_it_has_failed(self):
        self.db = self.write("notes.txt", "not a database " * 100)
        self.fails(ERROR, "not a database", "--name", "gw1")
        os.unlink(self.db)
        self.setup("--name", "gw1")

    def test_setup_refuses_its_broker_test_while_a_relay_is_running(self):
        self.db = self.path("gw.db")
        self.relay(self.nowhere()).wait_err("next try")
        self.refused(LOCKED, "relay is running", "setup", URL, "--name=a",
                     "--db", self.db, "-c", self.ini)

    def test_setup_lowers_the_size_limits_to_fit_a_small_disk(self):
        done = self.in_mount_namespace(
            "mkdir data; mount -t tmpfs -o size=16m none data; exec \"$0\" "
            + shlex.join(self.words("--name=a")))
        self.assertEqual(done.returncode, OK, done.stderr)
        self.assertIn("is in RAM", done.stderr)
        limits = options(self.text())
        self.assertEqual((limits["max_bytes"], limits["inbox_max_bytes"]),
                         ("4096K", "1024K"))
        self.assertNotIn("checkpoint_frames", limits)

    def test_setup_lets_the_wal_grow_only_if_the_pages_are_small(self):
        for name in "new.ini", "again.ini":
            self.ini = self.path(name)
            self.setup("--name=a")
            self.assertEqual(options(self.text())["checkpoint_frames"], "900")
        self.db, self.ini = self.path("own.db"), self.path("own.ini")
        self.ok("init", self.db)
        self.setup("--name=a")
        self.assertNotIn("checkpoint_frames", options(self.text()))

    def test_setup_fails_on_a_read_only_folder_and_names_it(self):
        for flag in "--db", "--config":
            done = self.in_mount_namespace(
                "mkdir -p ro; mount -t tmpfs -o ro none ro; exec \"$0\" "
                + shlex.join(self.words("--name=a", flag, "ro/a/b")))
            self.assertEqual(done.returncode, ERROR)
            self.assertIn(f"{self.path('ro')}: Read-only file system; choose"
                          f" another with {flag}", done.stderr)
            self.assertFalse(os.path.exists(self.ini))

    def test_default_paths_are_those_that_the_systemd_service_uses(self):
        done = self.in_mount_namespace(
            f'{BARE} "$0" setup {OFFLINE} --name a;'
            "ls /etc/postbag/*.ini /var/lib/postbag/*.db;"
            f'"$0" setup {OFFLINE} --name a --db /var/lib/x/a.db'
            " -c /etc/postbag/b.ini;"
            f'"$0" setup {OFFLINE} --name a --db /root/a.db'
            " --name '${device}' -c /etc/postbag/c.ini;"
            f'"$0" setup {OFFLINE} --db /tmp/a.db -c /etc/postbag/d.ini')
        self.assertEqual(done.returncode, OK, done.stderr)
        self.assertIn("service:\n\n    systemctl enable --now"
                      " postbag-relay@gateway\n/etc/postbag/gateway.ini\n"
                      "/var/lib/postbag/gateway.db\n", done.stdout)
        self.assertIn("ReadWritePaths=/var/lib/x/ ", done.stdout)
        self.assertEqual(done.stdout.count("ProtectHome"), 1)
        self.assertIn(" ProtectHome=read-only ReadWritePaths=/root/ ",
                      done.stdout)
        self.assertIn("cannot see /tmp/a.db", done.stdout)

    @needs_root
    def test_user_named_by_the_owner_flag_owns_and_can_use_the_database(self):
        nobody = pwd.getpwnam("nobody")
        os.chmod(self.folder, 0o755)
        self.addCleanup(os.umask, os.umask(0o077))
        out = self.setup("--name", "gw1", "--owner", "nobody")
        self.assertIn("runuser -u nobody -- postbag relay", out)
        for path in glob.glob(self.db + "*"):
            self.assertEqual(os.stat(path).st_uid, nobody.pw_uid, path)
        # Run postbag through an open file descriptor, because the user nobody
        # may have no access to the folder of the program.
        with open(POSTBAG, "rb") as program:
            subprocess.run(
                [f"/proc/self/fd/{program.fileno()}", "put", "-c", self.ini,
                 "t", "-m", "x"], pass_fds=[program.fileno()], check=True,
                user=nobody.pw_uid, group=nobody.pw_gid, extra_groups=[],
                capture_output=True)
        self.assertEqual(self.sql("PRAGMA page_size"), [(1024,)])

    @needs_root
    def test_owner_flag_works_if_database_and_config_share_a_new_folder(self):
        os.chmod(self.folder, 0o755)
        self.ini = self.path("data/new.ini")
        self.setup("--name", "gw1", "--owner", "nobody")
        self.assertEqual(os.stat(self.db).st_uid,
                         pwd.getpwnam("nobody").pw_uid)

    @needs_root
    def test_setup_fails_if_the_owner_cannot_write_to_the_folder(self):
        os.chmod(self.folder, 0o755)
        os.mkdir(self.path("data"))
        self.fails(ERROR, f"{self.path('data')}: Permission denied",
                   "--name", "gw1", "--owner", "nobody")


class Systems(SetupCase):
    def on(self, system, *flags):
        done = self.in_mount_namespace(
            f'{BARE} {system}; "$0" setup {OFFLINE} {shlex.join(flags)};'
            " cat /etc/postbag/gateway.ini")
        self.assertEqual(done.returncode, OK, done.stderr)
        return done.stdout

    def flash(self):
        """Returns a shell command that mounts persistent storage on /srv."""
        folder = self.enterContext(
            tempfile.TemporaryDirectory(dir=os.path.dirname(POSTBAG)))
        if subprocess.check_output(["stat", "-fc%T", folder]) == b"tmpfs\n":
            self.skipTest("the build folder is in RAM")
        return f"mount --bind {shlex.quote(folder)} /srv"

    def test_default_database_path_avoids_ram_and_read_only_folders(self):
        for var, db in (("true", "/srv"),
                        ("mount --bind /srv /var/lib", "/var/lib"),
                        ("mount --bind -o ro /srv /var/lib", "/srv")):
            self.assertIn(f"\ndb = {db}/postbag/gateway.db\n",
                          self.on(f"{self.flash()}; {var}", "--name=a"))

    def test_setup_recommends_the_init_script_that_suits_the_system(self):
        for system, lines in {
            "touch /etc/inittab /etc/rc.common":
                "openwrt/postbag.init /etc/init.d/postbag\n"
                "    /etc/init.d/postbag enable\n",
            "touch /etc/inittab /etc/init.d/rcS":
                "busybox/S60postbag /etc/init.d/S60postbag\n",
            "touch /etc/inittab /etc/init.d/rcS /etc/rc2.d":
                "busybox/S60postbag /etc/init.d/postbag\n    update-rc.d ",
            "touch /etc/inittab": "postbag start` at each boot",
            "touch /etc/inittab; mkdir -p /run/systemd/system": "systemctl",
        }.items():
            out = self.on(system, "--name=a")
            self.assertIn(lines, out)
            self.assertEqual("systemctl" in out, "systemd" in system)

    def test_setup_on_openwrt_takes_the_device_name_from_a_file(self):
        out = self.on(f"touch /etc/rc.common; {self.flash()}", "--owner=fw")
        self.assertIn("\ndevice = file:/etc/postbag/name\n", out)
        self.assertIn("\ndb = /srv/postbag/gateway.db\n", out)
        self.assertIn("echo fw >/etc/postbag/gateway.user\n", out)
        self.assertNotRegex(out, "machine.id|runuser")

    def test_list_for_sysupgrade_has_the_service_and_not_the_database(self):
        out = self.on("touch /etc/rc.common", "--name=a")
        _, paths, advice = out.split("sysupgrade.conf")[1].split("\n\n")[:3]
        self.assertEqual(paths.split(), [
            "/usr/bin/postbag", "/etc/init.d/postbag", "/etc/rc.d/*postbag",
            "/etc/postbag/"])
        self.assertIn("separate partition", advice)

    def test_setup_asks_for_a_missing_device_name_on_a_terminal(self):
        script = (f'{BARE} "$0" setup tcp://127.0.0.1:{self.broker().port}'
                  " --no-receipts; cat /etc/postbag/gateway.ini")
        self.assertIn("unique --name", self.in_mount_namespace(script).stderr)
        keyboard, terminal = pty.openpty()
        self.addCleanup(os.close, keyboard)
        self.addCleanup(os.close, terminal)
        os.write(keyboard, b"pump7\n")
        self.assertIn("\nclient_id = pump7\n", self.in_mount_namespace(
            script, stdin=terminal, stderr=terminal,
            stdout=subprocess.PIPE).stdout)


if __name__ == "__main__":
    unittest.main()
