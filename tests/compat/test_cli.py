# SPDX-License-Identifier: MIT
"""Scripts written for a released `postbag` command keep working.

The last release has lists of its subcommands, flags, JSON keys and so on.  The
tests check them by running today's command, never by reading its help. A test
fails if an item was removed or renamed, or has changed its type.  New items
are allowed.
"""
import json
import os
import re
from pathlib import Path

import breaks
import release
import rig

JSON_TYPES = {bool: "bool", int: "number", float: "number", str: "string",
              list: "array", dict: "object"}


def groups(name):
    """Reads a list that has headings, each followed by indented items. Returns
    a dict that maps each heading to its items."""
    found = {}
    for line in release.lines(name):
        if not line.startswith(" "):
            items = found.setdefault(line, [])
        else:
            items.append(line.strip())
    return found


def json_keys(value, path=""):
    """Returns a set of strings that describe the keys of a JSON document. Each
    value adds "PATH" and "PATH TYPE", such as ".dead" and ".dead number". A
    null counts as a value of every type."""
    found = {path, *(f"{path or '.'} {name}"
                     for kind, name in JSON_TYPES.items()
                     if value is None or type(value) is kind)}
    if isinstance(value, dict):
        for key, item in value.items():
            found |= json_keys(item, f"{path}.{key}")
    if isinstance(value, list):
        for item in value:
            found |= json_keys(item, f"{path}[]")
    return found


def metrics(text):
    """Returns a set of strings that describe the Prometheus metrics in `text`.
    They have the forms "NAME", "NAME TYPE", "NAME LABEL" and "NAME
    LABEL=VALUE"."""
    found = set(re.findall(r"^# TYPE (.*)", text, re.MULTILINE))
    for name, labels in re.findall(r"^(\w+)(.*)", text, re.MULTILINE):
        found.add(name)
        for label, value in re.findall(r'(\w+)="([^"]*)"', labels):
            found |= {f"{name} {label}", f"{name} {label}={value}"}
    return found


class Case(release.Case):
    uri = None

    def assert_kept(self, released, current):
        gone = [item for item in released if item not in current]
        self.assertFalse(gone, "released, but now gone or changed. Scripts "
                         "depend on it: keep it, and add new names beside it")

    def command_line(self, line, env=None):
        values = {"DB": self.db_path, "URI": self.uri}
        return self.postbag(*(values.get(word, word) for word in line.split()),
                            env=env)


class Input(Case):
    def accepts(self, words):
        """Returns whether `postbag` accepts these arguments. The added --help
        keeps the command from running, but all options are parsed first."""
        return self.postbag(*words.split(), "--help").returncode == 0

    def test_released_subcommands_and_flags_are_still_accepted(self):
        self.assertFalse(self.accepts("no-such-command"))
        self.assertFalse(self.accepts("put --no-such-flag"))
        for command, flags in groups("flags.txt").items():
            flags = [flag for flag in flags
                     if f"{command} {flag}" not in breaks.REMOVED]
            with self.subTest(command):
                # Pass all flags in one call. If that fails, pass them one at a
                # time to find the rejected ones.
                if not self.accepts(" ".join([command, *flags])):
                    self.assertTrue(self.accepts(command), "command is gone")
                    self.assert_kept(flags, [
                        flag for flag in flags
                        if self.accepts(f"{command} {flag}")])

    def test_released_configuration_keys_are_still_accepted(self):
        """The test writes a configuration file with all released keys,
        followed by one unknown key. The relay's first error must name the
        unknown key. That shows that it accepted all the keys before it."""
        path = Path(self.folder, "gw.ini")
        path.touch(0o600)
        for column in (1, -1):
            lines = []
            for section, keys in groups("ini-keys.txt").items():
                lines += [section, *(f"{words[0]} = {words[column]}"
                                     for words in map(str.split, keys))]
            path.write_text("\n".join([*lines, "no_such_key = 1\n"]), "utf-8")
            done = self.postbag("relay", "--config", str(path))
            self.assertEqual(done.returncode, 2, done.stderr)
            self.assertIn("no_such_key", next(
                line for line in done.stderr.splitlines()
                if ": warning: " not in line))


class ExitCodes(Case):
    def setUp(self):
        super().setUp()
        self.copy("states.db")
        self.ok("init")

    def check(self, situation, env=None):
        for item in groups("exit-codes.txt")[situation]:
            code, line = item.split(" ", 1)
            with self.subTest(line):
                done = self.command_line(line, env)
                self.assertEqual(done.returncode, int(code), done.stderr)

    def test_exit_codes_on_a_healthy_database_are_unchanged(self):
        Path(self.folder, "text").write_text("no database" * 100, "utf-8")
        self.check("sound")

    def test_exit_codes_with_waiting_commands_are_unchanged(self):
        self.copy("receipts.db")
        self.ok("init")
        os.rename(self.config(rig.nowhere()), Path(self.folder, "gw.ini"))
        self.check("commands wait")

    def test_exit_codes_on_a_database_with_kept_replies_are_unchanged(self):
        self.copy("replies.db")
        fleet, = release.files("fleet.ini")
        Path(self.folder, "serial").write_text("7\n", "utf-8")
        Path(self.folder, "gw.ini").write_text(
            fleet.read_text("utf-8").replace("FOLDER", self.folder), "utf-8")
        self.check("replies are kept", {"DATABASE": self.db_path})

    def test_exit_codes_on_a_locked_database_are_unchanged(self):
        self.database().run("BEGIN IMMEDIATE")
        self.check("locked")

    def test_exit_codes_on_a_database_that_lacks_a_trigger_are_unchanged(self):
        self.database().run("DROP TRIGGER outbox_frozen")
        self.check("unsound")
        self.new_path()

    def test_exit_codes_when_the_broker_refuses_are_unchanged(self):
        broker = self.broker(lines=["allow_anonymous false"])
        os.rename(self.config(broker.uri()), Path(self.folder, "gw.ini"))
        self.uri = broker.uri()
        self.check("refused")

    def test_exit_codes_when_a_commit_fails_are_unchanged(self):
        if not os.environ["POSTBAG_KILLPOINT"]:
            self.skipTest("a sanitizer does not allow LD_PRELOAD")
        self.database().put("keeps the WAL open")
        self.check("fdatasync fails", {
            "LD_PRELOAD": os.environ["POSTBAG_KILLPOINT"],
            "KILLPOINT": "fdatasync:1:fail"})


class Output(Case):
    def keys_printed_by(self, line):
        done = self.command_line(line)
        self.assertTrue(done.stdout, done.stderr)
        if line.endswith("-o json"):
            return json_keys(json.loads(done.stdout))
        return set().union(*(json_keys(json.loads(one))
                             for one in done.stdout.splitlines()))

    def check_keys(self, released):
        for line, keys in released.items():
            with self.subTest(line):
                self.assert_kept(keys, self.keys_printed_by(line))

    def test_released_json_keys_are_still_printed(self):
        self.copy("states.db")
        self.ok("init")
        self.check_keys(groups("json-keys.txt"))

    def test_released_json_keys_about_receipts_are_still_printed(self):
        self.copy("receipts.db")
        self.ok("init")
        self.check_keys(groups("json-keys-receipts.txt"))

    def start_refused_relay(self):
        self.copy("replies.db")
        acl = Path(self.folder, "acl")
        acl.write_text("topic read #\n", "utf-8")
        os.makedirs(Path(self.folder, "run"), exist_ok=True)
        self.relay(self.broker(lines=[f"acl_file {acl}"]).uri())
        rig.wait_for(lambda: json.loads(self.ok(
            "status", "--run-dir", "run", "-o", "json"))["destinations"][0][
                "last_refusal"], "a refusal", interval=.1)

    def test_released_json_keys_are_printed_after_a_broker_refusal(self):
        self.start_refused_relay()
        self.check_keys(groups("json-keys-refused.txt"))

    def damage(self):
        self.copy("reject.db")
        own = self.database()
        own.connection.create_collation("unknown", lambda a, b: 0)
        own.run("INSERT INTO state(n) VALUES (1)")
        own.run("CREATE INDEX left_out ON state(n COLLATE unknown)")
        pages = own.rows("SELECT rootpage FROM sqlite_schema"
                         " WHERE name IN ('outbox', 'left_out')")
        own.connection.close()
        with open(self.db_path, "r+b") as file:
            for page, in pages:
                file.seek((page - 1) * 1024)
                file.write(bytes(1024))

    def test_released_json_keys_are_printed_for_a_damaged_database(self):
        self.damage()
        self.check_keys(groups("json-keys-damaged.txt"))
        self.new_path()

    def test_released_csv_columns_keep_their_positions(self):
        self.copy("states.db")
        self.ok("init")
        for line, headings in groups("csv-columns.txt").items():
            with self.subTest(line):
                heading = self.command_line(line).stdout.split("\n")[0]
                for columns in (names.split(",") for names in headings):
                    self.assertEqual(heading.split(",")[:len(columns)],
                                     columns)

    def start_relay(self):
        """Starts a relay, waits for a PUBACK, and returns its health
        message."""
        self.copy("states.db")
        self.ok("init")
        broker = self.broker()
        health = self.subscriber(broker, topic="health")
        os.mkdir(Path(self.folder, "run"))
        relay = self.relay(broker.uri(), health_topic="health")
        message = rig.wait_for(health.payloads, "a health message")[0]
        rig.wait_for(lambda: self.live_state().get("last_puback_ms", "0")
                     != "0", "the relay reports a PUBACK")
        # This relay does not use TLS, so it reports no certificate expiry.
        # Append those values to its state file, so that their metrics appear.
        relay.pause()
        state, = Path(self.folder, "run").glob("*.state")
        with state.open("a", encoding="utf-8") as file:
            file.write("own_certificate_end_s=4000000000\n"
                       "server_certificate_end_s=4000000000\n")
        return json.loads(message)

    def test_released_metrics_and_json_keys_appear_while_a_relay_runs(self):
        health = self.start_relay()
        released = groups("json-keys-relay.txt")
        self.assert_kept(released.pop("health message"), json_keys(health))
        self.check_keys(released)
        self.assert_kept(release.lines("metrics.txt"),
                         metrics(self.ok("metrics", "--run-dir", "run")))

    def environment_of_a_program(self):
        """Runs `env` as the handler of the commands stored in receipts.db.
        Returns the environment variables that it got for the second
        command."""
        self.copy("receipts.db")
        self.ok("init")
        broker = self.broker()
        replies = self.subscriber(broker, topic="res/#")
        self.relay(broker.uri(), reply_topics="res/#", receipt_topic="none",
                   sections="[consumer valve]\nfilter = cmd/valve\nexec = env")
        rig.wait_for(lambda: len(replies.payloads()) >= 2, "two replies")
        return replies.payloads()[1].replace(self.db_path, "DB").splitlines()

    def test_exec_handler_gets_the_released_environment_variables(self):
        lines = self.environment_of_a_program()
        self.assert_kept(release.lines("exec-environment.txt"),
                         lines + [line.split("=")[0] for line in lines])


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_sub", "stdbuf")
    rig.main()
