# SPDX-License-Identifier: MIT
"""Unit tests that run inside the Django project that test_frameworks.py
creates."""
import contextlib

import postbag
from django.db import connection, transaction
from django.test import TestCase, TransactionTestCase

from plant.models import Reading
from record import record


def counts():
    with connection.cursor() as cursor:
        cursor.execute("SELECT count(*) FROM outbox")
        return Reading.objects.count(), cursor.fetchall()[0][0]


class InMemory(TestCase):
    def test_300_puts_in_one_test_transaction_are_all_stored(self):
        for _ in range(300):
            postbag.put(connection, "t", "x")
        self.assertEqual(counts(), (0, 300))

    def test_rollback_of_an_inner_atomic_block_undoes_its_put(self):
        with contextlib.suppress(KeyError), transaction.atomic():
            record("undone", {})
            raise KeyError
        record("kept", {})
        self.assertEqual(counts(), (1, 1))

    def test_put_is_refused_in_a_transaction_marked_for_rollback(self):
        with transaction.atomic():
            transaction.set_rollback(True)
            with self.assertRaises(transaction.TransactionManagementError):
                postbag.put(connection, "t", "x")


class Autocommit(TransactionTestCase):
    def test_put_is_refused_in_autocommit_mode(self):
        for db in connection, connection.connection:
            with self.assertRaisesRegex(postbag.Error, "needs a transaction"):
                postbag.put(db, "t", "x")
        with self.assertRaisesRegex(TypeError, "their own transaction"):
            with postbag.transaction(connection):
                pass
        self.assertEqual(counts(), (0, 0))

    def test_put_is_refused_in_a_savepoint_whose_release_would_commit(self):
        transaction.set_autocommit(False)
        self.addCleanup(transaction.set_autocommit, True)
        with self.assertRaisesRegex(postbag.Error, "autocommit"):
            with transaction.atomic():
                postbag.put(connection, "t", "x")
        postbag.put(connection, "t", "x")
        transaction.rollback()
        self.assertEqual(counts(), (0, 0))
