"""What holds for every engine of <chassis/sql.h>."""
import struct
from concurrent.futures import ThreadPoolExecutor

from e2e import check, refused, status_of, wait_for
from ledger import Timestamp, pb, plain, statement

ENDLESS = ("WITH RECURSIVE r (i) AS (VALUES (0) UNION ALL SELECT 1 - i FROM r)"
           " SELECT count(*) FROM r")


def values(db):
    hostile = "it's \"x\"); DROP TABLE notes; -- \\' $1 ü😀"
    db.sql("INSERT INTO notes (n, id) VALUES ($2, $1)", hostile, 900)
    check(db.sql("SELECT id, n FROM notes WHERE n = $2 AND id = $1 AND n >= $2", hostile, 900)
          == [hostile, 900], "$2 before $1, a value used twice, quotes")
    for text in ("", "x" * (3 << 20)):
        check(db.sql("SELECT CAST($1 AS text)", text) == [text], f"a text of {len(text)} bytes")
    for data in (b"", b"\0\\x00'\xff", bytes(range(256)) * 12000, None):
        db.sql("DELETE FROM files")
        db.sql("INSERT INTO files (data) VALUES ($1)", data)
        check(db.sql("SELECT data FROM files") == [data], f"bytes: {data and data[:8]!r}")
    numbers = [-1 << 63, (1 << 63) - 1, 0.1 + 0.2, -1e300, float("inf")]
    check(db.sql("SELECT CAST($1 AS bigint), CAST($2 AS bigint), CAST($3 AS float), CAST($4 AS float),"
                 " CAST($5 AS float)", *numbers) == numbers, "numbers at their limits")
    check(db.sql("SELECT $1 AND true, $2 AND true", True, False) == [1, 0], "truth values")
    for seconds, nanos in ((-1, 999999000), (253402300799, 0), (-62135596800, 0), (1893456000, 250000)):
        at = Timestamp(seconds=seconds, nanos=nanos)
        db.sql("UPDATE notes SET at = $1", at)
        check(db.get("SELECT at FROM notes WHERE at = $1", at).at == at, f"the time {at.ToJsonString()}")
    for value, words in ((pb.Value(raw_text=b"a\0b"), "NUL"), (pb.Value(raw_text=b"\xff"), "UTF-8"),
                         (pb.Value(u64=1 << 63), "largest"), (Timestamp(seconds=1 << 60), "years")):
        refused(lambda: db.sql("SELECT $1", value), "INVALID_ARGUMENT", ["$1", words], "refused")
    refused(lambda: db.sql("WITH RECURSIVE r (i) AS (VALUES (0) UNION ALL SELECT i + 1 FROM r"
                           " WHERE i < 80) SELECT CAST($1 AS text) FROM r", "x" * (1 << 20)),
            "RESOURCE_EXHAUSTED", "main", "a result above 64 MiB")


def numbers(db):
    smaller = "CASE WHEN $1 > $2 THEN $2 ELSE $1 END"
    db.sql("INSERT INTO notes (id) VALUES ($1)", 77)
    for text, given, wanted in (
            (f"SELECT {smaller}", (9, 10), 9), (f"SELECT {smaller}", (9.5, 10), 9.5),
            (f"SELECT {smaller}", ("9", "10"), "10"), ("SELECT coalesce($1, $2)", (None, 1 << 40), 1 << 40),
            (f"SELECT {smaller} FROM notes WHERE id = $3", (9, 10, 77), 9),
            ("SELECT substring('abcdef', $1, $2)", (2, 3), "bcd"), ("SELECT $1 || $2", (1, 2), "12"),
            ("SELECT CAST(coalesce($1, $2) AS text)", (5, "none"), "5")):
        got = db.transaction(statement(text, *given), statement(text, *given)).cells
        check([plain(cell) for cell in got] == db.sql(text, *given) == [wanted], f"{text} of {given}: {got}")
    db.sql("DELETE FROM notes WHERE id = $1", 77)


def keys_beside_substring(db):
    body = """CAST('{"1": "abcdef"}' AS jsonb)"""
    for text, given, wanted in (
            (f"SELECT {body} ->> $1 AS substring", (1,), ["abcdef"]),
            (f"SELECT CAST({body} - $1 AS text), substring('abc', $2)", (1, 2), ["{}", "bc"]),
            (f"SELECT substring({body} ->> $1 FROM $2 FOR greatest($3, $4))", (1, 2, 3, 1), ["bcd"]),
            (f"SELECT substring('abcdefg', length({body} ->> $1))", (1,), ["fg"])):
        check(db.sql(text, *given) == wanted, f"an integer stays a key in {text}")
    for _ in range(2):
        check(db.sql("""SELECT CAST('[5, {"7": [6]}]' AS jsonb)->$1 -> $2 ->> $3, '-> $1'""", 1, 7, -1)
              == ["6", "-> $1"], "in an array it is an index")


def messages(db):
    got = db.get("""SELECT -2147483648 AS i32, -2 AS s32, -3 AS sf32, 4294967295 AS u32, 5 AS f32,
        -6 AS i64, sum(CAST(7 AS bigint)) AS s64, '8' AS sf64, '18446744073709551615' AS u64, 10 AS f64,
        0.5 AS single, 12 AS twice, true AS truth, 'ü' AS text, $1 AS data, 'not_paid' AS state,
        '2030-01-01T05:30:00.5+05:30' AS at, '' AS wrapped, 0 AS maybe, 'x' AS one,
        'ORDER_STATE_PAID' AS "other.state", 2 AS "inner.inner.state", NULL AS "inner.other.i32",
        '["a", "b"]' AS texts, '[{"i32": 1}]' AS items, '{"k": 2}' AS counts""", b"\0\1")
    wanted = pb.Everything(
        i32=-1 << 31, s32=-2, sf32=-3, u32=(1 << 32) - 1, f32=5, i64=-6, s64=7, sf64=8,
        u64=(1 << 64) - 1, f64=10, single=0.5, twice=12, truth=True, text="ü", data=b"\0\1", state=2,
        at=Timestamp(seconds=1893456000, nanos=500000000), wrapped={"value": ""}, maybe=0,
        other={"state": 1}, inner={"inner": {"state": 2}}, texts=["a", "b"], items=[{"i32": 1}],
        counts={"k": 2})
    check(got == wanted, f"every type of field{'' if got == wanted else got}")
    check(db.get("SELECT 0.1 AS single").single == struct.unpack("f", struct.pack("f", 0.1))[0],
          "a float is rounded")
    for text, words in (("SELECT NULL AS colour", "'colour' is no field"),
                        ("SELECT 1 AS \"text.x\"", "is no field"), ("SELECT -1 AS u32", "does not fit"),
                        ("SELECT 2147483648 AS i32", "does not fit"), ("SELECT 1.5 AS i64", "not fit"),
                        ("SELECT 'lost' AS state", "does not fit"), ("SELECT 'soon' AS at", "not fit")):
        refused(lambda: db.get(text), "INTERNAL", words, text)
    for method in ("Get", "List"):
        refused(lambda: db.call(method, statement("SELECT 1 AS i32 WHERE false")), "NOT_FOUND",
                "Everything not found", "no row")
    refused(lambda: db.get("DELETE FROM notes WHERE false"), "NOT_FOUND", "", "no row changed")
    two = "SELECT 'a' AS text UNION ALL SELECT 'b'"
    check([m.text for m in db.call("List", statement(two, field="items")).items] == ["a", "b"]
          == list(db.call("List", statement(two, field="texts")).texts)
          == [m.text for m in db.client.server_stream("ledger.v1.LedgerService/Stream", statement(two),
                                                      pb.Everything, 120)], "lists and streams")


def statuses(db):
    db.sql("INSERT INTO notes (id) VALUES ('taken')")
    for text, code in (("INSERT INTO notes (id) VALUES ('taken')", "ALREADY_EXISTS"),
                       ("INSERT INTO notes (id, n) VALUES ('minus', -1)", "FAILED_PRECONDITION"),
                       ("INSERT INTO files (note) VALUES ('nobody')", "FAILED_PRECONDITION"),
                       ("SELECT \"private_column\" FROM notes", "INTERNAL"), ("SELECT $1", "INTERNAL"),
                       ("SELECT 1; DELETE FROM notes", "INTERNAL"), ("/* a */ begin", "INTERNAL"),
                       (" -- nothing", "INTERNAL")):
        got, message = status_of(lambda: db.sql(text))
        check(got == code and "notes" not in message and "private" not in message, f"{text}: {message}")
    wait_for("the database's text in the log", lambda: any(
        "private_column" in line.partition('"statement":')[0] for line in db.service.output().splitlines()))
    refused(lambda: db.sql("SELECT 1", 1), "INTERNAL", "", "a value that no $ stands for")


def transactions(db):
    first, again = (statement("INSERT INTO notes (id) VALUES ($1)", name, ignore_failure=True)
                    for name in ("first", "taken"))
    refused(lambda: db.transaction(first, again), "ALREADY_EXISTS", "after 1 attempts",
            "a failure that the work ignores")
    for text in ("COMMIT", "; COMMIT", "PREPARE TRANSACTION 'a'"):
        refused(lambda: db.transaction(first, statement(text)), "INTERNAL", "only chassis_sql_", text)
    refused(lambda: db.transaction(first, statement("SELECT 1", outside=True)), "INTERNAL", "pass `txn`",
            "the database within its transaction")
    check(db.sql("SELECT 1 FROM notes WHERE id = 'first'") == [], "all are rolled back")
    done = db.transaction(first, statement("SAVEPOINT s"), again, statement("ROLLBACK TO s"),
                          statement("UPDATE notes SET n = 0 WHERE id IN ('first', 'taken')"))
    check(done.changed == 2, "a savepoint takes a failure back")
    with ThreadPoolExecutor(4) as pool:
        codes = list(pool.map(lambda _: status_of(lambda: db.call("Count", statement("first")))[0],
                              range(60)))
    check(set(codes) <= {"OK", "ABORTED"} and codes.count("OK") > 50
          and db.sql("SELECT n FROM notes WHERE id = 'first'") == [codes.count("OK")],
          f"of {codes.count('OK')} simultaneous increments none is lost")


def limits(db, still_running):
    refused(lambda: db.sql(ENDLESS, seconds=0.3), "DEADLINE_EXCEEDED", "", "an endless query")
    wait_for("its end", lambda: db.metric("connections_busy") == 0 and not still_running())
    call = db.client.channel.unary_unary("/ledger.v1.LedgerService/Get").future(
        statement(ENDLESS).SerializeToString())
    wait_for("the next one", lambda: db.metric("connections_busy") == 1 and still_running() in (1, None))
    call.cancel()
    wait_for("the end of a cancelled query",
             lambda: db.metric("connections_busy") == 0 and not still_running(), 20)
    check(db.sql("SELECT 1") == [1], "a deadline and a cancellation end it in the database, too")


def run_all(db, pg=None):
    values(db)
    numbers(db)
    if pg:
        keys_beside_substring(db)
    messages(db)
    statuses(db)
    transactions(db)
    limits(db, lambda: pg and int(pg.sql("SELECT count(*) FROM pg_stat_activity WHERE state = 'active'"
                                         " AND query LIKE 'WITH RECURSIVE%'")))
    check(db.service.stop() == 0, "it ends cleanly")
