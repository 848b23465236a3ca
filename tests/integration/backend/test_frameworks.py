# SPDX-License-Identifier: MIT
# ctest: elsewhere
"""Tests Django and SQLAlchemy projects that follow the manual's recipes.

The tests need Django 4.2 and SQLAlchemy 2, which Debian 12 lacks.
test_recent.py installs those versions and then runs this file.
"""
import os
import sys
from pathlib import Path
from unittest import mock
from urllib.parse import urlsplit

import backend  # noqa: F401
import pages
import rig
import samples
import workers

RECIPE = "--alone", "--transaction=ingest:begin", "--handler=ingest:handle"
SETTINGS = """
SECRET_KEY = "test"
USE_TZ = True
INSTALLED_APPS = ["readings"]
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
DATABASES = {"default": %r}
LOGGING = {"version": 1}  # this disables all existing loggers
"""
DJANGO_MODEL = """
from django.db import models
class Reading(models.Model):
    class Meta:
        db_table = "reading"
        constraints = [models.CheckConstraint(
            name="positive", condition=models.Q(value__gte=0))]
    gateway = models.TextField()
    time = models.DateTimeField(null=True)
    value = models.FloatField()
"""
# A handler with three traps. For payload 2, Django rolls back without an
# exception. For payload 3, an on_commit hook fails after Django has committed.
# For payload 5, such a hook never returns.
DJANGO_PITFALLS = """
import ingest, time
from django.db import transaction
def handle(db, message):
    ingest.handle(db, message)
    if message.payload == b"2":
        transaction.set_rollback(True)
    if message.payload == b"3":
        transaction.on_commit(lambda: 1 / 0)
    if message.payload == b"5":
        transaction.on_commit(lambda: time.sleep(600))
"""
# The reading -1 breaks a constraint, which SQLAlchemy finds at the commit.
SENDER = """
import ingest
from postbag_backend import send_command
def handle(db, message):
    send_command(message, "unlock", message.payload, ttl_s=30)
    ingest.handle(db, message)
"""
SQLALCHEMY_MODEL = """
from sqlalchemy import (CheckConstraint, Column, DateTime, Float, Integer,
                        Text, orm)
Base = orm.declarative_base()
class Reading(Base):
    __tablename__ = "reading"
    __table_args__ = (CheckConstraint("value >= 0"),)
    id = Column(Integer, primary_key=True)
    gateway = Column(Text)
    time = Column(DateTime(timezone=True))
    value = Column(Float)
"""


def recipe(name):
    return pages.read(f"boards/host/examples/backend/orm/{name}.py")


class Project:
    def module(self, *words):
        return self.call(*words, program=[sys.executable, "-m"])

    def test_each_message_is_stored_once(self):
        def feed_100():
            self.feed(*map(str, range(self.seq, self.seq + 100)))

        url = self.pooler()
        self.call("init", "--db", url)
        self.create(url)
        self.migrate()
        worker = self.worker(*RECIPE, url=url)
        worker.pause()
        feed_100()
        self.feed("no number", "-1")
        feed_100()
        worker.resume()
        self.wait_count("reading", 200)

        with open(self.MODELS, "a") as models:
            models.write(self.NEW_COLUMN)
        feed_100()
        self.migrate()
        feed_100()
        self.server.stop()
        feed_100()
        self.server.start()
        self.wait_count("reading WHERE unit IS NULL", 500)
        self.assertEqual(
            self.value("SELECT count(DISTINCT value) FROM reading"), 500)
        self.assertEqual(self.count("postbag_dead"), 2)
        self.send(samples.message(9999, b"1", subtopic="data/level",
                                  time="2026-11-29T21:46:30.125Z"))
        self.wait_count("reading WHERE time = '2026-11-29 21:46:30.125Z'", 1)
        self.assertEqual(worker.end(), 0)

    def test_framework_handler_stores_the_valid_messages_in_sqlite(self):
        self.create(None)
        self.migrate()
        worker = self.worker(*RECIPE, url="backend.db")
        worker.pause()
        self.feed("1", "-1", "2")
        worker.resume()
        self.rows(1, "SELECT 1 FROM reading WHERE value = 2")
        self.assertEqual(self.rows(2, "SELECT value FROM reading"),
                         [(1,), (2,)])

    def test_command_commits_with_the_handlers_rows(self):
        self.create(self.pooler())
        self.migrate()
        Path("sender.py").write_text(SENDER)
        self.worker(*RECIPE, "--handler=sender:handle")
        self.send(*(samples.message(seq, payload, subtopic="data/level",
                                    time="2020-01-01T00:00:00Z")
                    for seq, payload in enumerate((b"-1", b"2"), 1)))
        self.wait_count("postbag_dead", 1)
        self.wait_count("reading", 1)
        self.assertEqual(self.value(
            "SELECT array_agg(payload) FROM postbag_command"), [b"2"])

    def test_no_message_becomes_dead_if_the_connection_type_is_wrong(self):
        self.create(None)
        worker = self.worker(*RECIPE)
        self.feed("1")
        worker.wait_err("--transaction: it must yield a connection of psycopg")
        self.assertEqual(worker.end(), 0)
        self.assertEqual(self.count("postbag_dead"), 0)


class Django(Project, workers.Case):
    MODELS = "readings/models.py"
    NEW_COLUMN = "    unit = models.TextField(null=True)\n"

    def create(self, url):
        database = {"ENGINE": "django.db.backends.sqlite3",
                    "NAME": "backend.db"}
        if url:
            database = {"ENGINE": "django.db.backends.postgresql",
                        "NAME": "postgres", "USER": "app", "HOST": "127.0.0.1",
                        "PORT": urlsplit(url).port}
        for folder in "mysite", "readings":
            os.mkdir(folder)
            Path(folder, "__init__.py").touch()
        Path("mysite/settings.py").write_text(SETTINGS % database)
        Path(self.MODELS).write_text(DJANGO_MODEL)
        Path("ingest.py").write_text(recipe("with_django"))

    def migrate(self):
        for verb in "makemigrations", "migrate":
            self.module("django", verb, "readings",
                        "--settings=mysite.settings")

    def test_nothing_is_lost_if_django_rolls_back_or_a_commit_hook_fails(self):
        self.create(self.pooler())
        self.migrate()
        Path("pitfalls.py").write_text(DJANGO_PITFALLS)
        worker = self.worker(*RECIPE, "--handler=pitfalls:handle",
                             "--handler-timeout=2")
        worker.pause()
        self.feed(*"1234")
        worker.resume()
        self.wait_count("reading", 3)
        self.assertEqual(self.value("SELECT payload FROM postbag_dead"), b"2")
        for count, payload in enumerate("56", 4):
            self.feed(payload)
            self.wait_count("reading", count)


class Sqlalchemy(Project, workers.Case):
    MODELS = "models.py"
    NEW_COLUMN = "    unit = Column(Text)\n"

    def create(self, url):
        url = (url.replace("postgresql:", "postgresql+psycopg:") if url
               else "sqlite:///backend.db")
        self.enterContext(mock.patch.dict(os.environ, DATABASE_URL=url))
        ingest, include_name = recipe("with_sqlalchemy"), recipe("alembic_env")
        Path(self.MODELS).write_text(SQLALCHEMY_MODEL)
        Path("ingest.py").write_text(ingest)
        self.module("alembic", "init", "migrations")
        env = Path("migrations/env.py")
        env.write_text(include_name + env.read_text().replace(
            "target_metadata = None",
            f"config.set_main_option('sqlalchemy.url', {url!r})\n"
            "import models\ntarget_metadata = models.Base.metadata").replace(
            "connection=connection,",
            "connection=connection, include_name=include_name,"))

    def migrate(self):
        self.module("alembic", "revision", "--autogenerate")
        self.module("alembic", "upgrade", "head")


if __name__ == "__main__":
    rig.main()
