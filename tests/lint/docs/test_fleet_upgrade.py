# SPDX-License-Identifier: MIT
# The first test with this lock installs the Debian that all of them use.
# ctest if: POSTBAG_WITH_TLS
# ctest: prove NAME=docs_follow_fleet_upgrade TIMEOUT=1800 SKIP_RETURN_CODE=77
#   RESOURCE_LOCK=machines COST=1000
"""A fleet of the last release follows "Upgrading" and falls back, while
messages and commands keep flowing. Its server and gateways are those of that
release's "Run a fleet", and keep their configuration throughout."""
import time

import git_history
import pages
import rig
import test_fleet_guide as guide
from test_fleet_guide import DB, INSTALL, query

BACK_UP, *_ = pages.blocks(
    pages.section(pages.read("docs/storage.md"), "## Backups"), "sh run")
MIGRATE = pages.only_block("docs/upgrading.md", "### The gateways", "sh run")
WORKER = "postbag-backend@main"
UNITS = {"gw1": "postbag-relay@gateway app", "gw2": "firmware"}
# The step runs with $n = 1, 2, 3 and so on. A failure ends the traffic.
TRAFFIC = """n=1
until [ -e /tmp/stop ]; do
    {step} || exit
    echo $n >>/tmp/sent
    n=$((n + 1))
    sleep 0.5
done
"""
PUT = (f"postbag put {DB} gw/$(postbag config name)/data/count -m $n"
       " --wait 60000 >/dev/null")
SEND = r"""psql fleet -qc "
    INSERT INTO postbag_command(id, gateway, name, payload, expires_ms)
    SELECT gateway || name || $n, gateway, name, payload::bytea,
           $(date -d 1hour +%s000)
    FROM (VALUES ('gw1', 'dose', '{\"litres\":1}'),
                 ('gw2', 'dose', '{\"litres\":1}'),
                 ('gw2', 'valve', '{\"open\":false}'))
      AS each(gateway, name, payload)" """
# The valve has one row, however often its handler runs.
COUNT_RUNS = ("CREATE TABLE run(n); CREATE TRIGGER counts BEFORE INSERT ON"
              " valve BEGIN INSERT INTO run VALUES (1); END")
# Each gateway's messages, and its commands of each name, are one stream.
STREAMS = """SELECT gateway, count(*) FROM postbag_message
    WHERE topic LIKE '%/count' GROUP BY 1
    UNION ALL SELECT gateway || name, count(*) FROM postbag_command
    WHERE state <> 'waiting' GROUP BY 1"""


def sent(machine):
    return int(machine.shell.output("cat /tmp/sent 2>/dev/null | wc -l"))


class Upgrade(guide.Case):
    def setUp(self):
        super().setUp()
        todays = self.source, self.build
        self.use_released_gateways()
        server = pages.section(
            pages.read(f"{self.source}/docs/guides/fleet.md"), "## The server")
        self.server.shell.follow(
            server.replace(INSTALL, self.released_installer()))
        self.python, self.starter = self.python_image(), self.starter_image()
        self.gateways = {"gw1": self.python, "gw2": self.starter}
        for name, gateway in self.gateways.items():
            self.server.shell.run(f"postbag-ca issue {name}")
            self.provision(gateway, name, 1024)
            gateway.shell.run(
                "mkdir -p /opt/app && rsync -aR /usr/local /opt/app old")
        self.starter.shell.run("runuser -u firmware -- sqlite3 -cmd"
                               f" '.timeout 30000' {DB} '{COUNT_RUNS}'")
        self.senders = self.gateways | dict.fromkeys(
            ("gw1dose", "gw2dose", "gw2valve"), self.server)

        # The update has today's Postbag, and the unchanged programs.
        released = self.source
        self.source, self.build = todays
        for gateway in self.gateways.values():
            self.install_postbag(gateway.root / "root/new")
        self.install_client(self.python.root / "root/new")
        self.install_starter(self.starter.root / "root/new", released)

    def start_traffic(self):
        for machine, user, step in ((self.python, "firmware", PUT),
                                    (self.starter, "firmware", PUT),
                                    (self.server, "postgres", SEND)):
            machine.shell.save("/opt/traffic", TRAFFIC.format(step=step))
            machine.shell.run(
                f"systemd-run -u traffic --uid {user} sh /opt/traffic")

    def wait_for_traffic(self):
        """Waits until the server has all that was sent so far, and more."""
        wanted = {name: sent(machine) + 3
                  for name, machine in self.senders.items()}

        def is_done():
            done = dict(row.split("|") for row in self.sql(STREAMS).split())
            return all(int(done.get(name, 0)) >= count
                       for name, count in wanted.items())
        rig.wait_for(is_done, f"the server has {wanted}", 180, interval=0.5)

    def kill(self, machine, units):
        """Kills services while their sockets hold unread messages."""
        machine.shell.run(f"systemctl kill -s STOP {units}")
        for sender in self.server, *self.gateways.values():
            # A stopped program may hold the lock that a put needs.
            if sender is not machine:
                before = sent(sender)
                rig.wait_for(lambda: sent(sender) > before, "more traffic")
        machine.shell.run(
            f"systemctl kill -s KILL {units}; systemctl stop {units}")

    def assert_release(self, machine, command, is_old):
        version = machine.shell.output(f"{command} --version")
        self.assertEqual(git_history.LAST in version, is_old, version)

    def upgrade_the_server(self):
        self.assertIn("Installed, and restarted",
                      self.server.shell.output(INSTALL))
        self.assert_release(self.server, "postbag-backend", is_old=False)

    def roll_the_server_back(self):
        self.kill(self.server, WORKER)
        self.server.shell.run(
            f"{self.released_installer()} && systemctl start {WORKER}")
        self.assert_release(self.server, "postbag-backend", is_old=True)

    def switch(self, name, folder, steps=""):
        """Replaces a stopped gateway's programs, and starts them."""
        gateway = self.gateways[name]
        gateway.shell.run(
            f"rsync -rlpI {folder}/* / && systemctl daemon-reload")
        self.as_firmware(gateway, steps)
        gateway.shell.run(f"systemctl start {UNITS[name]}")
        self.assert_release(gateway, "postbag", is_old=folder == "old")

    def as_firmware(self, gateway, script):
        gateway.shell.save("/opt/steps", script)
        gateway.shell.run("runuser -u firmware -- env -C /var/lib/postbag"
                          " sh -e /opt/steps")

    def upgrade_gateway(self, name):
        self.as_firmware(self.gateways[name], BACK_UP)
        self.gateways[name].shell.run(f"systemctl stop {UNITS[name]}")
        self.switch(name, "new", MIGRATE)

    def assert_healthy(self):
        for name, gateway in self.gateways.items():
            gateway.shell.until("postbag check", "OK")
            self.server.shell.until("postbag-backend status", f"{name} OK")

    def roll_gateway_back(self, name):
        self.kill(self.gateways[name], UNITS[name])
        self.switch(name, "old")

    def stop_traffic(self):
        for machine in self.server, *self.gateways.values():
            machine.shell.run("systemctl is-active traffic && touch /tmp/stop")
            machine.shell.until("systemctl is-active traffic", "inactive")
        rig.wait_for(lambda: not self.sql(
            "SELECT id FROM postbag_command WHERE state = 'waiting'"),
            "no command waits", 180)

    def payloads(self, topic):
        return self.sql("SELECT convert_from(payload, 'UTF8') FROM"
                        f" postbag_message WHERE topic = '{topic}'").split()

    def assert_each_took_effect_once(self):
        self.assert_all_arrive_once()
        # The starter's dose is an action, so its stop and its kill may each
        # have ended one. While it stops, it also rejects each that arrives.
        ended = self.sql("SELECT id FROM postbag_command"
                         " WHERE state <> 'answered'").split()
        cut = self.sql(
            "SELECT id, detail FROM postbag_command WHERE state <> 'answered'"
            " AND (state = 'rejected' AND detail LIKE '%firmware is stopping')"
            " IS NOT TRUE")
        self.assertLessEqual(len(cut.splitlines()), 2, cut)
        self.assertEqual([each for each in ended if "gw2dose" not in each], [])
        for name, gateway in self.gateways.items():
            self.assertCountEqual(
                map(int, self.payloads(f"gw/{name}/data/count")),
                range(1, sent(gateway) + 1))
            self.assertCountEqual(
                query(gateway,
                      "SELECT id FROM inbox WHERE state != 'done'").split(),
                [each for each in ended if each.startswith(name)])
            gateway.shell.run(f"runuser -u firmware -- postbag verify {DB}")
        count = sent(self.server)
        self.assertEqual(self.sql("SELECT count(*) FROM postbag_command"),
                         str(3 * count))
        numbers = range(1, count + 1)
        self.assertEqual(query(
            self.python, "SELECT command FROM dose ORDER BY rowid").split(),
            [f"gw1dose{n}" for n in numbers])
        self.assertEqual(query(
            self.starter, "SELECT count(*), max(attempts) FROM inbox"
            " WHERE topic LIKE '%/dose'"), f"{count}|1")
        self.assertEqual(query(self.starter, "SELECT count(*) FROM run"),
                         str(count))
        self.assertEqual(self.sql("TABLE postbag_dead"), "")
        self.assertEqual(self.sql("TABLE postbag_loss"), "")

    def test_fleet_upgrades_in_stages_and_falls_back(self):
        with self.journals_on_failure():
            for step, *names in (
                    (self.start_traffic,), (self.upgrade_the_server,),
                    (self.upgrade_gateway, "gw1"),
                    (self.upgrade_gateway, "gw2"), (self.assert_healthy,),
                    (self.roll_gateway_back, "gw1"),
                    (self.roll_the_server_back,),
                    (self.roll_gateway_back, "gw2")):
                print(time.strftime("%T"), step.__name__, *names, flush=True)
                step(*names)
                self.wait_for_traffic()
            self.stop_traffic()
            self.assert_each_took_effect_once()


if __name__ == "__main__":
    guide.main()
