# SPDX-License-Identifier: MIT
# ctest: prove
"""Tests that a command which one release has run is a repeat for the other,
through an upgrade and a fallback."""
import released
import rig

CONSUMER = "[consumer a]\nfilter = cmd/a\nexec = /bin/true"


class CommandIds(released.Case):
    def assert_each_runs_once(self, commands, **options):
        """`commands` returns the words for mosquitto_pub's option -m, for each
        command of one start.  Each start also gets the earlier commands."""
        old = released.command()
        self.mosquitto = self.broker()
        self.ok_with(old, "init")
        db = self.database()
        sent, seen = [], []
        self.options = {**options, "sections": CONSUMER}
        for start, build in enumerate((old, rig.COMMAND, old)):
            relay = self.start(build)
            relay.wait_err("subscribed")
            sent += commands(str(start))
            for words in sent:
                self.publish(self.mosquitto, "cmd/a", *words)
            seen = [count + 1 for count in seen]
            seen += [1] * (len(sent) - len(seen))
            rig.wait_for(lambda total=sum(seen): total == db.value(
                "SELECT sum(seen) FROM inbox WHERE state <> 'due'"),
                "all commands have ended")
            self.assertEqual(
                db.rows("SELECT state, seen FROM inbox ORDER BY arrival"),
                [("done", count) for count in seen])
            self.assertEqual(relay.end(), 0, relay.err())

    def test_ids_in_the_default_places(self):
        self.assert_each_runs_once(lambda n: [
            ("open", *rig.id_option("p" + n)), (rig.event("e" + n, data=1),)])

    def test_ids_in_the_other_places(self):
        self.assert_each_runs_once(lambda n: [
            (f'{{"id":"j{n}"}}',), (f'{{"id":{n},"source":"cloud"}}',),
            ("open", "-D", "publish", "correlation-data", "c" + n)],
            identity="cloudevents,id,correlation,json:$.id")


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_pub")
    rig.main()
