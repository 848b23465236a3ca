# SPDX-License-Identifier: MIT
# ctest: prove
"""postbag metrics, the rules and the dashboard of port/dist, with a node
exporter and a Prometheus that run."""
import json
import os
import re
import subprocess
import urllib.parse
import urllib.request

import pages
import rig

RULES = "port/dist/prometheus/postbag.rules.yml"
TESTS = "port/dist/prometheus/postbag.rules.test.yml"
DASHBOARD = "port/dist/grafana/postbag.json"
CONFIG = """global: {{scrape_interval: 1s, evaluation_interval: 1s}}
rule_files: [{rules}]
scrape_configs:
  - job_name: node
    static_configs: [{{targets: ['{exporter}']}}]
"""
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def promtool(*words, text=""):
    """What it objects to."""
    done = subprocess.run(["promtool", *words], input=text, text=True,
                          cwd=pages.ROOT, capture_output=True, check=False)
    return done.stdout + done.stderr + "failed" if done.returncode else ""


class Prometheus(rig.Case):
    def metrics(self, *words):
        return subprocess.check_output(
            [rig.COMMAND, "metrics", self.db_path, "--run-dir",
             self.folder + "/run", *words], text=True)

    def live(self):
        """A firmware after a crash, with commands and a dead letter."""
        acl = self.folder + "/acl"
        with open(acl, "w", encoding="utf-8") as file:
            file.write("topic readwrite gw/#\n")
        broker = self.broker(lines=[f"acl_file {acl}"])
        first = self.gateway(broker.uri(), name="first")
        first.wait_err("relay owns")
        first.kill()
        self.gateway(broker.uri(), "commands=gw/cmd", "max_attempts=1",
                     "work=4000000000", "gap_us=50000").wait_err("subscribed")
        self.database().put("x", topic="forbidden")
        self.publish(broker, "gw/cmd", rig.event("1"))
        self.publish(broker, "gw/cmd", "without an id")

    def serve(self, program, *words):
        address = f"127.0.0.1:{rig.free_port()}"
        self.keep(rig.Process(self.folder, program, [
            program, f"--web.listen-address={address}", *words])).wait_err(
                "ready to receive" if program == "prometheus" else "Listening")
        return address

    def scrape(self):
        exporter = self.serve(
            "prometheus-node-exporter", "--collector.disable-defaults",
            "--collector.textfile",
            f"--collector.textfile.directory={self.folder}")
        config = self.folder + "/prometheus.yml"
        with open(config, "w", encoding="utf-8") as file:
            file.write(CONFIG.format(rules=os.path.join(pages.ROOT, RULES),
                                     exporter=exporter))
        self.server = self.serve("prometheus", f"--config.file={config}",
                                 f"--storage.tsdb.path={self.folder}/data")

    def ask(self, query):
        with DIRECT.open(f"http://{self.server}/api/v1/query?query="
                         + urllib.parse.quote(query)) as answer:
            return json.load(answer)["data"]["result"]

    def answered(self, query):
        def has_result():
            self.metrics("--out", self.folder + "/postbag.prom")
            return self.ask(query)
        rig.wait_for(has_result, query, 60)

    def test_scraped_figures_fire_alerts_and_fill_the_dashboard(self):
        self.live()
        self.scrape()
        for alert in ("DeadLetters", "InboxQuarantine", "LeaseTakeover"):
            self.answered(
                f'ALERTS{{alertname="Postbag{alert}",alertstate="firing"}}')
        self.answered("postbag_command_received_to_done_seconds_count == 1")
        self.answered("node_textfile_scrape_error == 0")
        dashboard = pages.read(DASHBOARD)
        for name in set(re.findall(r"postbag[_:][\w:]+",
                                   pages.read(RULES) + dashboard)):
            self.answered(name)
        for panel in json.loads(dashboard)["panels"]:
            for target in panel["targets"]:
                self.answered(target["expr"].replace("$instance", ".*"))
        text = self.metrics()
        self.assertEqual(promtool("check", "metrics", text=text), "")
        # the controls: a name that is not there, a counter of a wrong name
        self.assertEqual(self.ask("sum(postbag_pending_rows)"), [])
        self.assertIn("_total", promtool(
            "check", "metrics", text=text.replace("put_total", "put")))

    def test_each_alert_has_a_test_and_names_its_problem(self):
        self.assertEqual(promtool("test", "rules", TESTS), "")
        alerts = re.findall(r"alert: (\w+)", pages.read(RULES))
        self.assertEqual(re.findall(r"alertname: (\w+)", pages.read(TESTS)),
                         alerts)
        self.assertEqual(re.findall(r"alert: (\w+)\n(?:.+\n)+? +problem: ",
                                    pages.read(RULES)), alerts)


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_pub", "prometheus", "promtool",
             "prometheus-node-exporter")
    rig.main()
