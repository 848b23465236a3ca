# SPDX-License-Identifier: MIT
# ctest if: TARGET postbag_cli
"""A reply goes only to the broker that its command came from."""
import json
import os
import pathlib
import sys
import uuid

import rig
import two_brokers
from two_brokers import PULLED, ROOT

REQUESTS = "[consumer postbag]\nfilter = gw/gw1/postbag/do/+\n"


def statements(name: str) -> dict[str, str]:
    text = (ROOT / "boards/host/examples" / name).read_text("utf-8")
    parts = (part.rpartition("\n-- ")[2].partition("\n")
             for part in text.split(";\n")[:-1])
    return {title: sql for title, _, sql in parts}


class Case(two_brokers.Case):
    def send_through_each(self, topic: str = "cmd/go") -> None:
        self.send("main", "m", topic)
        self.send("customer", "c", topic)

    def assert_each_has_its_own(self) -> None:
        self.assert_answered(main=["m"], customer=["c"])

    def run_sql(self, id_: str, *names: str) -> None:
        sql = statements("commands.sql") | statements("replies.sql")
        values = {"arrival": int(self.arrival(id_)), "answer": "sql",
                  "answer_type": None, "allowed": "gw/*", "status": None,
                  "reply": json.dumps({"id": str(uuid.uuid4())}), "now_ms": 0,
                  "boot": None, "mono_ms": None}
        self.db.run("BEGIN IMMEDIATE")
        for name in names:
            rows = self.db.connection.execute(sql[name], values).fetchall()
            if name == "reply":
                (values["reply"],), = rows
        self.db.run("COMMIT")

    def fill_outbox(self) -> None:
        for dest in self.dests:
            self.ok("pause", "--dest", dest)
        self.start(options="max_rows = 8")
        self.db.put_many(0, 7)

    def wait_kept(self, count: int) -> None:
        rig.wait_for(lambda: self.db.value("SELECT count(*) FROM inbox_reply")
                     == count, "the kept replies")

    def resume(self) -> None:
        for dest in self.brokers:
            self.ok("resume", "--dest", dest)


class Writers(Case):
    def test_program(self) -> None:
        self.start(PULLED + "exec = echo ok\n")
        self.send_through_each()
        self.assert_each_has_its_own()

    def test_handler_of_requests(self) -> None:
        self.start(REQUESTS)
        self.send_through_each("postbag/do/inspect")
        self.send("main", "w", "postbag/do/withdraw",
                  '{"id":"x","topic":"gw/gw1/cmd/go","mark":"none"}')
        self.assert_answered(main=["m", "w"], customer=["c"])

    def test_inbox_done_and_inbox_fail(self) -> None:
        self.start()
        self.send_through_each()
        self.done("m")
        self.ok("inbox fail", self.arrival("c"), "--reject",
                "--reason", "no")
        self.assert_each_has_its_own()

    def test_python_client(self) -> None:
        self.start()
        self.send("main", "m")
        self.send("customer", "c", "cmd/bad")
        self.run_python_client()
        self.assert_each_has_its_own()

    def test_plain_sql(self) -> None:
        self.start()
        self.send_through_each()
        self.send("main", "kept")
        self.run_sql("m", "reply", "done")
        self.run_sql("c", "reply", "done")
        self.run_sql("kept", "create", "keep", "done")
        self.send("main", "c")
        self.assert_answered(main=["c", "kept", "m"], customer=["c"])

    def test_reply_that_names_a_destination_goes_there(self) -> None:
        self.start()
        self.send("main", "m")
        self.db.run("BEGIN IMMEDIATE")
        self.db.run(statements("replies.sql")["create"])
        self.db.connection.execute(statements("replies.sql")["keep"], {
            "arrival": 1, "answer": "", "status": None, "now_ms": 0,
            "boot": None, "mono_ms": None, "reply": '{"dest":"customer"}'})
        self.db.run("COMMIT")
        self.assert_answered(customer=["m"])

    def test_oversized_command(self) -> None:
        self.start(options="max_payload = 100")
        self.send("customer", "c", payload=200 * "x")
        self.assert_answered(customer=["c"])


class Repeats(Case):
    dests = ("main", "customer", "third")

    def test_stored_dead_and_silent_endings_go_where_asked(self) -> None:
        self.start()
        for id_ in ("dead", "done", "silent"):
            self.send("main", id_)
        self.done("done")
        self.ok("inbox fail", self.arrival("dead"), "--reject",
                "--reason", "no")
        self.ok("inbox done", self.arrival("silent"))
        self.assert_answered(main=["dead", "done"])
        for id_ in ("dead", "done", "silent"):
            self.send("customer", id_)
        self.assert_answered(main=["dead", "done"],
                             customer=["dead", "done", "silent"])

    def test_repeat_of_an_unfinished_command_gets_the_reply_too(self) -> None:
        self.start()
        self.send("main", "m")
        self.send("customer", "m")
        self.done("m")
        self.assert_answered(main=["m"], customer=["m"])
        self.assertEqual(self.subs["main"].ids(), self.subs["customer"].ids())


class Waiting(Case):
    def test_kept_replies_keep_their_origins(self) -> None:
        self.fill_outbox()
        self.send("main", "m")
        self.done("m")
        self.send("customer", "m")
        self.send("customer", "c")
        self.done("c")
        self.wait_kept(3)
        self.resume()
        self.assert_answered(main=["m"], customer=["c", "m"])

    def test_replies_for_a_removed_origin_go_to_the_others(self) -> None:
        self.fill_outbox()
        for id_ in ("kept", "due", "sql"):
            self.send("customer", id_)
        self.done("kept")
        self.send("customer", "kept")
        self.wait_kept(2)
        self.remove("customer")
        self.resume()
        self.start()
        self.wait_kept(0)
        self.done("due")
        self.db.wait_drained()  # The statement `reply` needs room.
        self.run_sql("sql", "reply", "done")
        self.assert_answered(main=["due", "kept", "kept", "sql"])


class OneDestination(Case):
    dests = ("main",)

    def test_no_origin_is_stored_and_plain_sql_replies(self) -> None:
        self.start()
        self.send("main", "m")
        self.run_sql("m", "reply", "done")
        self.send("main", "m")
        self.assert_answered(main=["m", "m"])
        self.assertEqual(self.db.rows("SELECT * FROM inbox_origin"), [])

    def test_command_from_before_a_second_is_answered_at_both(self) -> None:
        self.start()
        self.send("main", "m")
        self.ok("dest add", "new")
        self.brokers["new"] = self.broker(name="new")
        self.subs["new"] = self.subscriber(
            self.brokers["new"], name="new-sub", topic="gw/gw1/res/#")
        self.start()
        self.send("new", "m")
        self.done("m")
        self.assert_answered(main=["m"], new=["m"])


class SettingsReports(Case):
    def assert_only_main_gets_it(self, *program: str) -> None:
        """Once `main` is removed, the report goes to its successor."""
        ini = pathlib.Path(self.folder, "settings.ini")
        env = {"PYTHONPATH": str(ROOT / "port/python"),
               "PATH": f"{os.path.dirname(rig.COMMAND)}:{os.environ['PATH']}"}
        for dest, addressed in (("main", "main"), ("customer", None)):
            ini.write_text(
                f"[postbag]\ndb = {self.db_path}\ndest = {dest}\n"
                f"run_dir = none\n[mqtt]\nuri = {rig.nowhere()}\n"
                "client_id = gw1\n[consumer commands]\n"
                "filter = gw/gw1/cmd/#\n", "utf-8")
            newest = self.db.value("SELECT ifnull(max(seq), 0) FROM outbox")
            app = self.keep(rig.Process(
                self.folder, f"settings-{dest}", [*program, str(ini)], env))
            rows = rig.wait_for(lambda seq=newest: self.db.rows(
                "SELECT topic, dest FROM outbox WHERE seq > ?", seq),
                "a report")
            app.kill()
            self.assertEqual(rows, [("gw/gw1/postbag/settings", addressed)])
            if addressed:
                self.remove(addressed)

    def test_python_example(self) -> None:
        self.assert_only_main_gets_it(
            sys.executable, str(ROOT / "boards/host/examples/settings.py"))

    def test_c_example(self) -> None:
        program = pathlib.Path(rig.COMMAND).with_name(
            "postbag_example_settings")
        if not program.exists():
            self.skipTest("the examples are not built")
        self.assert_only_main_gets_it(str(program))


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_sub", "mosquitto_pub", "stdbuf")
    rig.main()
