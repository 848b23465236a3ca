# SPDX-License-Identifier: MIT
# ctest: Sqlite
# ctest: Postgresql NAME=backend_alerts_postgresql
"""Tests which events alert, and which gateways come first. promtool applies
the rules to the metrics of a real database."""
import json
import re
import shutil
import subprocess
import tempfile

import backend
import crowd
import rig
import scene
import test_page
from postbag_backend import report
from postbag_backend.cli.verbs import open_database
from postbag_backend.web import metrics
from samples import health

RULES = "postbag-backend.rules.yml"
DIST = backend.ROOT / "port/dist/prometheus"
LOSSES = ("limit_drops", "dead", "refused", "recreated", "replies_dropped",
          "receipts_expired")
DARK, LOSING = "PostbagGatewayDark", "PostbagGatewayLosing"


class Case(test_page.Case):
    def setUp(self):
        super().setUp()
        self.sql("INSERT INTO postbag_consumer(name) VALUES ('default')")
        self.sql("INSERT INTO postbag_worker(id, consumer, host, version,"
                 " started_ms, heartbeat_ms)"
                 " VALUES ('w', 'default', '', '', 1, {now} + 600000)")

    def report(self, gateway, *problems):
        scene.receive(self.db, health(
            gateway=gateway, problems=dict.fromkeys(problems, "WARNING")))

    def add_fleet(self, size, away):
        crowd.add(self.db, size)
        self.sql("DELETE FROM postbag_dead")
        self.switch_off(away)

    def switch_off(self, count):
        self.sql("UPDATE postbag_gateway SET contact_ms = {now},"
                 " offline_ms = CASE WHEN number <= ? THEN 1 END", count)

    def assert_alerts(self, *expected, limit=1000):
        """Each alert is a name, a severity and perhaps a gateway. Only the
        alerts of losses keep their gateway."""
        if not shutil.which("promtool"):
            self.skipTest("not installed: promtool")
        series = [f'{name}{{job="postbag-backend",{labels}}} {value}'
                  for name, labels, value in re.findall(
                      r"(?m)^(\w+)\{?(.*?)\}? (\S+)$",
                      metrics.of_database(self.db, limit) + "up 1\n")]
        test = {"interval": "4m", "input_series": [
            {"series": name, "values": f"{value}+0x6"}
            for name, value in (each.rsplit(" ", 1) for each in series)],
            "promql_expr_test": [{
                "expr": "group by (alertname, severity, gateway) (ALERTS{"
                f'alertname="{LOSING}"}}) or group by (alertname, severity)'
                f' (ALERTS{{alertstate="firing",alertname!="{LOSING}"}})',
                "eval_time": "20m", "exp_samples": [
                    {"value": 1, "labels": "{%s}" % ",".join(
                        f'{label}="{value}"' for label, value in zip(
                            ("alertname", "severity", "gateway"), each))}
                    for each in expected]}]}
        with tempfile.NamedTemporaryFile("w") as file:
            json.dump({"rule_files": [str(DIST / RULES)], "tests": [test],
                       "evaluation_interval": "4m"}, file)
            file.flush()
            done = subprocess.run(["promtool", "test", "rules", file.name],
                                  text=True, capture_output=True)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)


class Alerts:
    def test_loss_comes_before_absence_and_alerts_with_its_name(self):
        self.add_fleet(200, away=60)
        for problem in *LOSSES, "sessions_lost", "database_changes":
            self.report(problem, problem)
        self.report("similar", "undead", "limit-drops", "filters_refused")
        self.assertCountEqual(self.names("/")[:6], LOSSES)
        self.assertCountEqual(self.names("/?show=losing"), LOSSES)
        self.assertCountEqual(
            [(each["gateway"], each["severity"])
             for each in report.fleet(self.db, 6)],
            [(problem, 1) for problem in LOSSES])
        self.assert_alerts((DARK, "warning"),
                           *((LOSING, "warning", each) for each in LOSSES))

    def test_loss_alerts_although_critical_gateways_fill_the_limit(self):
        scene.receive(self.db, health(problems={"stalled": "CRITICAL"}))
        self.report("b", "limit_drops")
        self.assertEqual(self.names("/"), ["a", "b"])
        self.assert_alerts(("PostbagGatewayCritical", "critical"),
                           (LOSING, "warning"), limit=1)

    def test_expiry_alerts_also_after_a_resend(self):
        self.report("a", "receipts_expired")
        self.sql("INSERT INTO postbag_request(id, gateway, name, payload,"
                 " state, sends, first_sent_ms) VALUES ('1', 'a', 'resend', ?,"
                 " 'answered', 1, {now})", b"{}")
        self.assert_alerts((LOSING, "warning", "a"))

    def test_old_command_alerts_only_if_its_gateway_is_online(self):
        too_old = "PostbagBackendCommandTooOld", "warning"
        self.report("a")
        self.report("b")
        scene.command(self.db, "a", "dose", minutes=600)
        scene.command(self.db, "b", "dose", minutes=1)
        self.assert_alerts(too_old)
        self.switch_off(1)
        self.assert_alerts((DARK, "warning"))


class Sqlite(test_page.OnSqlite, Alerts, Case):
    def test_one_loss_among_50000_gateways_is_first_and_alerts(self):
        self.add_fleet(50000, away=2000)
        self.report("gw-140000", "limit_drops")
        self.assertEqual(self.names("/")[0], "gw-140000")
        self.assert_alerts(
            (DARK, "warning"), ("PostbagGatewaysUnlisted", "warning"),
            (LOSING, "warning", "gw-140000"))

    def test_night_is_not_critical_but_a_large_outage_is(self):
        unlisted = "PostbagGatewaysUnlisted"
        self.add_fleet(50000, away=2500)
        self.assert_alerts((DARK, "warning"), (unlisted, "warning"), limit=9)
        self.switch_off(6000)
        self.assert_alerts((DARK, "warning"), (unlisted, "warning"),
                           ("PostbagFleetAway", "critical"), limit=9)


class Postgresql(test_page.OnPostgresql, Alerts, Case):
    def test_role_that_cannot_read_the_requests_sees_every_loss(self):
        self.report("a", "receipts_expired")
        backend.postgresql().sql(
            "CREATE ROLE viewer LOGIN; GRANT USAGE ON SCHEMA public TO viewer;"
            " GRANT SELECT ON ALL TABLES IN SCHEMA public TO viewer;"
            " REVOKE SELECT ON postbag_request FROM viewer")
        db = open_database(f"{self.place}&user=viewer", False)
        self.addCleanup(db.close)
        self.assertIn('losing{gateway="a"} 1', metrics.of_database(db, 9))


if __name__ == "__main__":
    rig.main()
