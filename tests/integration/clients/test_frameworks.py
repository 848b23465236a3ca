# SPDX-License-Identifier: MIT
# ctest: prove
"""Tests the code in docs/guides/existing-application.md, by using it in real
Django and Alembic projects."""
import json
import re
import sqlite3
import subprocess
import sys
import textwrap
import unittest
from pathlib import Path

import django
from django.core import management

import languages
import pages
import rig
from node_tools import HERE, run

GUIDE = pages.read("docs/guides/existing-application.md")
COUNT = 1000
# A program that stores COUNT readings, each with a message. It pauses between
# transactions, so that the relay can write. For a name that begins with "bad",
# record() puts the message and then raises an exception. Those messages must
# be rolled back.
LOAD = f"""
import contextlib, time
from record import record
for n in range({COUNT}):
    record(str(n), dict(n=n))
    time.sleep(0.001)
    if n % 20 == 0:
        with contextlib.suppress(KeyError):
            record(f"bad{{n}}", dict(n=-1))
"""
NAME = "## Learn the gateway's name"
FAIL = "    if name.startswith('bad'): raise KeyError\n"


def blocks(heading, language="py"):
    return pages.blocks(pages.section(GUIDE, heading), language)


class Project(languages.Python, languages.Case):
    def setUp(self):
        # This skips languages.Case.setUp, which would run postbag init.
        rig.Case.setUp(self)
        self.root = Path(self.folder)
        self.db_path = str(self.root / "gateway.db")
        self.db = self.database()

    def append(self, name, text):
        path = self.root / name
        path.parent.mkdir(exist_ok=True)
        with open(path, "a", encoding="utf-8") as file:
            file.write("\n" + text)

    def python(self, *words):
        run("env", f"PYTHONPATH={self.CLIENT.parent}", sys.executable, *words,
            cwd=self.root)

    def shell(self, heading, folder="."):
        code, *_ = blocks(heading, "sh")
        run("sh", "-ec", f'PATH="$0:$PATH"\n{code}', Path(rig.COMMAND).parent,
            cwd=self.root / folder)

    def write_sql(self, folder="."):
        self.shell("## Create the outbox in a migration", folder)

    def read_name(self):
        """Returns the guide's code that reads the device's name, changed to
        read this test's relay.ini."""
        return "import postbag\n" + blocks(NAME)[0].replace(
            "/etc/postbag/gateway.ini", "relay.ini")

    def write_record(self, imports, code):
        self.append("record.py", f"{self.read_name()}{imports}\n"
                    "def record(name, data):\n"
                    + textwrap.indent(code + FAIL, "    "))

    def start_relay(self, *options):
        self.server = self.broker()
        self.events = self.subscriber(self.server, topic="gw/#")
        return self.relay(self.server, *options)

    def assert_rows_are_delivered(self, table):
        self.db.wait_drained()
        self.publish(self.server, "gw/end", "end")
        self.events.wait_payload("end")
        delivered = {m.id: m.payload for m in self.events.messages()[:-1]}
        self.assertEqual({m.topic for m in self.events.messages()[:-1]},
                         {"gw/gw1/evt/reading"})
        rows = [data for data, in self.db.rows(f"SELECT data FROM {table}")]
        for texts in rows, delivered.values():
            self.assertEqual(sorted(json.loads(text)["n"] for text in texts),
                             list(range(COUNT)))


class Frameworks(Project):
    def manage(self, *commands):
        """Runs these management commands in one process, because Django starts
        slowly."""
        self.python("manage.py", "shell", "-c", "\n".join([
            "from django.core.management import call_command",
            "from importlib import invalidate_caches",
            *(f"invalidate_caches(); call_command(*{command.split()})"
              for command in commands)]))

    def test_django_project_sends_one_message_per_committed_row(self):
        options, backend, operations, put = blocks("### Django")
        management.call_command("startproject", "gateway", self.folder)
        if django.VERSION < (5, 1):
            self.append("immediate/base.py", backend)
            options = "DATABASES['default']['ENGINE'] = 'immediate'"
        self.append("gateway/settings.py", "INSTALLED_APPS = ['plant']\n"
                    "ROOT_URLCONF = None\n"
                    f"DATABASES['default']['NAME'] = 'gateway.db'\n{options}")
        self.append("plant/__init__.py", "")
        self.append("plant/migrations/__init__.py", "")
        self.append("plant/migrations/0001_postbag.py",
                    "from pathlib import Path\n"
                    "from django.db import migrations\n"
                    "class Migration(migrations.Migration):\n"
                    + textwrap.indent(operations, "    "))
        self.write_sql("plant/migrations")
        self.append("plant/models.py", "from django.db import models\n"
                    "class Reading(models.Model):\n"
                    "    name = models.TextField(unique=True)")
        self.manage("makemigrations", "migrate")

        self.start_relay()
        self.append("plant/models.py",
                    "    data = models.JSONField(default=dict)")
        self.write_record("from django.db import connection, transaction\n"
                          "from plant.models import Reading", put)
        self.append("plant/tests.py", (HERE / "django_cases.py").read_text())
        self.manage("makemigrations", "migrate", "test plant.tests")
        self.assertEqual(self.count(
            "sqlite_schema WHERE name = 'plant_reading'"
            " AND sql LIKE '%json_valid%'"), 1)
        self.python("manage.py", "shell", "-c", LOAD)
        self.assert_rows_are_delivered("plant_reading")

    def alembic(self, *commands):
        self.python("-c", "\n".join(["from alembic.config import main", *(
            f"main({command.split()})" for command in commands)]))

    def test_sqlalchemy_project_sends_one_message_per_committed_row(self):
        begin, include, upgrade, put = blocks("### SQLAlchemy and Alembic")
        # By default SQLAlchemy 1.4 uses no connection pool, which makes this
        # test three times as slow. So only the release gate tests that
        # default, and other runs use a pool.
        pool = "" if rig.PROVE else "poolclass=pool.QueuePool"
        self.append("models.py", "from sqlalchemy import *\n"
                    "from sqlalchemy import event, pool\n"
                    "from sqlalchemy.orm import Session, declarative_base\n"
                    f"engine = create_engine('sqlite:///gateway.db', {pool})"
                    f"\n{begin}Base = declarative_base()\n"
                    "class Reading(Base):\n"
                    # The name deliberately starts with "inbox_", like
                    # Postbag's tables. Alembic must still migrate this table.
                    "    __tablename__ = 'inbox_reading'\n"
                    "    name = Column(Text, primary_key=True)")
        self.alembic("init migrations", "revision -m postbag")
        env = self.root / "migrations/env.py"
        env.write_text(re.sub(
            r"(?s)= engine_from_config\(.*?\n    \)", "= engine",
            env.read_text()).replace(
                "target_metadata = None", "from models import Base, engine\n"
                f"target_metadata = Base.metadata\n{include}").replace(
                "configure(", "configure(include_name=include_name,"))
        revision, = self.root.glob("migrations/versions/*.py")
        self.append(revision, f"from pathlib import Path\n{upgrade}")
        self.write_sql("migrations/versions")
        self.alembic("upgrade head", "revision --autogenerate", "upgrade head")

        self.start_relay()
        self.append("models.py", "    data = Column(JSON)")
        self.alembic("revision --autogenerate", "upgrade head")
        self.write_record("from models import *", put)
        self.python("-c", LOAD)
        self.assert_rows_are_delivered("inbox_reading")

    def test_sql_trigger_uses_the_device_name_stored_at_the_last_start(self):
        self.postbag("init", self.db_path)
        for name in "old", "SN'7":
            (self.root / "relay.ini").write_text(
                "[postbag]\ndb = gateway.db\n"
                f"[mqtt]\nuri = tcp://127.0.0.1:1\nclient_id = {name}\n")
            self.python("-c", self.read_name() + "import sqlite3\n"
                        "db = sqlite3.connect('gateway.db')\n"
                        + blocks(NAME)[1])
        topic, = re.findall("`('gw/.*?)`", pages.section(GUIDE, NAME))
        self.db.run("CREATE TABLE valve(name)")
        self.db.run("CREATE TRIGGER added AFTER INSERT ON valve BEGIN INSERT"
                    f" INTO outbox(topic, payload) VALUES ({topic}, ''); END")
        self.db.run("INSERT INTO valve VALUES ('inlet')")
        self.db.run("DELETE FROM device")
        with self.assertRaises(sqlite3.IntegrityError):
            self.db.run("INSERT INTO valve VALUES ('outlet')")
        self.assertEqual(self.db.rows("SELECT topic FROM outbox"),
                         [("gw/SN'7/evt/valve",)])

    def test_the_unit_test_example_of_the_guide_runs(self):
        self.write_sql()
        self.postbag("init", self.db_path)
        self.python("-c", "import postbag, sqlite3\nfrom pathlib import Path\n"
                    + blocks("## Unit tests")[0])

    def test_removing_postbag_as_documented_leaves_only_application_data(self):
        def dump():
            return subprocess.check_output(
                ["sqlite3", self.db_path, ".dump", "PRAGMA journal_mode"])

        self.db.run("CREATE TABLE inbox_mine AS SELECT 1")
        before = dump()
        relay = self.start_relay(
            "receipt_topic = receipts", "max_rows = 1000", "[consumer echo]",
            "filter = cmd/echo", "exec = /bin/cat")
        self.publish(self.server, "cmd/echo", "hello", *rig.id_option("c1"),
                     "-D", "publish", "response-topic", "res/echo")
        self.wait_done(1)
        self.db.put("x", "gw/x")
        self.events.wait_payload("x")
        self.assertEqual(relay.end(), 0)
        self.db.connection.close()
        self.shell("## Remove Postbag")
        self.assertEqual([path.name for path in self.root.glob("gateway.*")],
                         ["gateway.db"])
        self.assertEqual(dump(), before)
        self.postbag("init", self.db_path)


class Text(unittest.TestCase):
    def test_documented_steps_to_remove_postbag_name_all_its_tables(self):
        code, = blocks("## Remove Postbag", "sh")
        names = set(re.findall(
            r"CREATE TABLE (?:IF NOT EXISTS )?(?:main\.)?(?:in|out)box(_\w+)",
            pages.product_source()))
        self.assertEqual(names, set(re.findall(r" (_\w+)", code)))


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_pub", "mosquitto_sub", "sqlite3")
    rig.main()
