#!/usr/bin/python3
"""Statements that share a commit, in a file of SQLite on a disk that fails."""
import itertools
import os
import sqlite3
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import lib  # noqa: F401
from e2e import check, main, status_of, wait_for
from ledger import Ledger

INSERTS = [f"INSERT INTO log VALUES ({n}) RETURNING n" for n in range(6)]
ENDLESS = "WITH RECURSIVE r(n) AS (SELECT 0 UNION ALL SELECT n FROM r) INSERT INTO log SELECT max(n) FROM r"


class Rig:
    def __init__(self, running, *flags):
        folder = Path(running.directory("db"))
        self.file, self.faults = folder / "main.sqlite", folder / "faults"
        self.db = Ledger(running, [f"--databases.main.url=sqlite:{self.file}", "--service.workers=20",
                                   "--databases.main.timeout=5m", *flags], env={
            "LD_PRELOAD": f"{os.environ['DRAFT_BUILD']}/tests/e2e/ledger/libwal_faults.so",
            "WAL_FAULTS": str(self.faults)}).start()
        self.db.sql("CREATE TABLE log (n integer)")
        self.pool = ThreadPoolExecutor(16)

    def queue(self, texts, faults=""):
        """They wait for a lock, so that all but the first can share a commit."""
        calls = []

        def all_wait():
            return self.db.service.metric("draft_rpc_server_in_flight") == len(calls)

        self.db.sql("DELETE FROM log")
        wait_for("no call", all_wait, 60)
        with closing(sqlite3.connect(self.file, 60)) as other:
            other.execute("BEGIN IMMEDIATE")
            for text in texts:
                calls.append(self.pool.submit(status_of, lambda text=text: self.db.sql(text)))
                wait_for("the call", all_wait, 60)
            self.faults.write_text(faults)
        return calls

    def each_fault(self, action):
        """Fails each write and sync in turn, and yields the outcomes."""
        for passage in itertools.count():
            outcomes = [call.result() for call in self.queue(INSERTS, action + "." * passage)]
            fired = self.faults.read_text() == ""
            self.faults.unlink()
            if not fired:
                check(passage >= 3, f"{passage} writes and syncs have failed")
                return
            yield outcomes

    def check_rows(self, outcomes, unknown):
        rows = self.db.sql("SELECT n FROM log")
        good = {n for n, outcome in enumerate(outcomes) if outcome == ("OK", [n])}
        check(good <= set(rows) <= good | unknown and len(rows) == len(set(rows)),
              f"{len(good)} acknowledged, {len(unknown)} unknown, rows {rows}")
        return good


def a_failed_write_or_sync_is_answered_truly(running):
    rig = Rig(running)
    for action in "es":
        for outcomes in rig.each_fault(action):
            unknown = {n for n, (_, text) in enumerate(outcomes) if "OUTCOME_UNKNOWN" in str(text)}
            good = rig.check_rows(outcomes, unknown)
            check(len(good | unknown) >= len(INSERTS) - 1, "a group that was not written runs again")


def a_power_cut_loses_no_acknowledged_write(running):
    rig = Rig(running)
    for outcomes in rig.each_fault("p"):
        rig.db.service.kill()
        rig.db.start()
        rig.check_rows(outcomes, {n for n, (code, _) in enumerate(outcomes) if code != "OK"})


def a_slow_statement_does_not_hold_the_answers_of_its_group(running):
    rig = Rig(running)
    *quick, slow = rig.queue([*INSERTS, ENDLESS])
    early = [call.result() for call in quick[:3]]  # on a busy machine it may overtake the last ones
    check(early == [("OK", [n]) for n in range(3)] and not slow.done(), "they are answered while it runs")
    rig.db.service.kill()


def a_hung_disk_holds_only_the_thread_that_writes(running):
    rig = Rig(running, "--databases.main.timeout=10s")

    def some_share_the_commit():
        """On a busy machine, a group may close before any other statement has joined."""
        calls = rig.queue(["DELETE FROM log WHERE n < 0", *INSERTS], "h")[1:]
        wait_for("the end of all calls but one", lambda: sum(not call.done() for call in calls) <= 1, 60)
        unknown = {n for n, call in enumerate(calls)
                   if call.done() and "OUTCOME_UNKNOWN" in str(call.result())}
        if unknown:
            wait_for("the check", lambda: "disk" in rig.db.readiness()[1], 60)
        rig.faults.unlink()
        good = rig.check_rows([call.result() for call in calls], unknown)
        check(set(rig.db.sql("SELECT n FROM log")) == good | unknown, "the group commits in the end")
        return unknown
    wait_for("a statement whose outcome is unknown", some_share_the_commit, 120)


def a_write_that_hangs_alone_degrades_the_service(running):
    rig = Rig(running)
    call, = rig.queue(INSERTS[:1], "h")
    wait_for("the check", lambda: "the disk hangs" in rig.db.readiness()[1], 60)
    for _ in range(3):
        rig.db.sql("SELECT count(*) FROM notes")
        check(rig.db.metric("up") == 0, "the metric shows it too, also after a read that succeeds")
    rig.faults.unlink()
    check(call.result() == ("OK", [0]), "the write ends with the cause")
    wait_for("and so does the problem", lambda: rig.db.readiness() == (200, ""), 60)


def each_caller_gets_its_own_result_under_load(running):
    rig = Rig(running)
    rig.db.sql("INSERT INTO notes (id) VALUES ('a')")
    texts = ["UPDATE notes SET n = n + 1 RETURNING n"] * 6 + [
        "UPDATE notes SET n = -1", "UPDATE OR ROLLBACK notes SET n = -1"]
    outcomes = list(rig.pool.map(lambda text: status_of(lambda: rig.db.sql(text)), texts * 100))
    expected = (["OK"] * 6 + ["FAILED_PRECONDITION"] * 2) * 100
    wrong = [outcome for outcome, code in zip(outcomes, expected) if outcome[0] != code]
    check(not wrong, f"the statuses {wrong[:3]}")
    check(sorted(cells[0] for code, cells in outcomes if code == "OK") == list(range(1, 601)),
          "each number is returned once")


def with_default_shedding_a_write_is_stored_or_refused(running):
    db = Ledger(running, [f"--databases.main.url=sqlite:{running.directory('db')}/main.sqlite",
                          "--databases.main.timeout=5m"], sheds=True).start()
    db.sql("CREATE TABLE log (n integer)")
    with ThreadPoolExecutor(100) as pool:
        codes = list(pool.map(lambda n: status_of(lambda: db.sql(f"INSERT INTO log VALUES ({n})"))[0],
                              range(1500)))
    check(set(codes) - {"RESOURCE_EXHAUSTED"} == {"OK"}, f"only overload refuses a write: {set(codes)}")
    check(db.sql("SELECT n FROM log ORDER BY n") == [n for n, code in enumerate(codes) if code == "OK"],
          "exactly the acknowledged rows are stored")


main(with_default_shedding_a_write_is_stored_or_refused,
     a_failed_write_or_sync_is_answered_truly, a_power_cut_loses_no_acknowledged_write,
     a_slow_statement_does_not_hold_the_answers_of_its_group, a_hung_disk_holds_only_the_thread_that_writes,
     a_write_that_hangs_alone_degrades_the_service, each_caller_gets_its_own_result_under_load)
