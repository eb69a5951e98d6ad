#!/usr/bin/python3
"""Queries over PostgreSQL give the rows of SQL, or a warning that names the place."""
import json
import os
import random
import sys
from decimal import Decimal

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
import drasi  # noqa: E402
from consumers import becomes, says  # noqa: E402
from e2e import check, main, processes  # noqa: E402
from postgres_server import Postgres, secret_store  # noqa: E402


def exact(text):
    return json.loads(text, parse_float=Decimal)


def ordered(rows):
    """The first column of each query is its key."""
    return sorted(rows, key=lambda row: row[0])


class Tables:
    """Reads numbers without rounding them."""

    def __init__(self, running, schema, *tables):
        self.pg, self.rest = running.add(Postgres()), drasi.single(running, [secret_store(running)])
        self.selects = {}
        self.pg.sql(schema)
        self.rest.source("shop", "PostgreSQL", **self.pg.properties(tables=tables))

    def query(self, text, select=None, **more):
        name = f"q{len(self.selects)}"
        self.selects[name] = select
        self.rest.query(name, text, ["shop"], **more)
        return name

    def rows(self, name):
        answer = processes.http(self.rest.node.url(f"/v1/continuousQueries/{name}/results"))[2]
        return ordered(list(row.values()) for row in exact(answer)["rows"])

    def agrees(self, when):
        for name, select in self.selects.items():
            wanted = exact(self.pg.sql(f"SET timezone = UTC; SELECT json_agg(r) FROM ({select}) r"))
            becomes(lambda name=name: self.rows(name), ordered(list(row.values()) for row in wanted),
                    f"{when}: {select[:70]}")

    def warnings(self, name):
        return self.rest.status("continuousQueries", name)["warnings"]


def numbers(rng, first):
    """Their last digits are not 0, as the digits of a quotient depend on the scale."""
    def one():
        digits = rng.randrange(10 ** rng.randrange(24)) * 10 + rng.randrange(1, 10)
        return f"{rng.choice('+-')}{digits}e-{rng.randrange(22)}"
    return ", ".join(f"({10 ** 19 + i}, {one()}, {one()}, {i % 7}.{i % 3}0, {i})"
                     for i in range(first, first + 150))


def numeric_is_exact(running):
    rng = random.Random(1)
    shop = Tables(running, f"""
        CREATE TABLE t (id numeric(20) PRIMARY KEY, a numeric, b numeric, price numeric(10, 2), n int);
        CREATE TABLE u (id int PRIMARY KEY, t numeric(22, 2), doc jsonb);
        INSERT INTO t VALUES {numbers(rng, 0)};
        INSERT INTO u VALUES (1, {10 ** 19 + 1}, '{{"t": {10 ** 19 + 1}}}')""", "t", "u")
    columns = ["t.a + t.b", "t.a - t.b", "t.a * t.b", "t.a / t.b", "t.a % t.b", "t.a < t.b", "round(t.a, 3)",
               "ceil(t.b)", "floor(t.b)", "t.price * 1.19", "t.price >= t.n % 30 * 0.1"]
    named = ", ".join(f"{column} AS c{i}" for i, column in enumerate(columns))
    shop.query(f"MATCH (t:t) RETURN t.id, {named}", f"SELECT id, {named} FROM t")
    sums = "sum(t.a) AS s, avg(t.price) AS m, max(t.a) - min(t.b) AS d, count(DISTINCT t.id) AS n"
    shop.query(f"MATCH (t:t) RETURN t.price, {sums}", f"SELECT price, {sums} FROM t GROUP BY price")
    shop.query("MATCH (u:u)-[:OF]-(t:t) RETURN t.n, u.doc.t = t.id",
               "SELECT n, (doc->'t')::numeric = t.id FROM u JOIN t ON u.t = t.id",
               joins=[{"id": "OF", "keys": [{"label": "u", "property": "t"},
                                            {"label": "t", "property": "id"}]}])
    shop.agrees("loaded")
    shop.pg.sql(f"INSERT INTO t VALUES {numbers(rng, 150)}; DELETE FROM t WHERE n % 5 = 0;"
                "UPDATE t SET price = price + 0.1 WHERE n % 4 = 0")
    shop.agrees("changed")
    check(not any(shop.warnings(name) for name in shop.selects), "and there is no warning")


def times_and_texts_compare_as_in_sql(running):
    shop = Tables(running, """
        CREATE TABLE t (id int PRIMARY KEY, at timestamptz, wall timestamp, day date, closes time,
                        code char(3), level float8);
        INSERT INTO t VALUES (1, '2026-05-05 12:00Z', '2026-05-05 12:00', '2026-05-05', '05:00', 'DE', 1),
            (2, 'infinity', '-infinity', 'infinity', '24:00', 'DEU', 'Infinity'),
            (3, '0044-03-15 BC', '12000-01-01', '2026-01-01', '00:00', '', 'NaN')""", "t")
    pairs = [("t.at > '2026-01-01'",) * 2, ("t.at > t.day",) * 2, ("t.wall >= t.day",) * 2,
             ("t.day = '2026-01-01'",) * 2, ("t.closes < '06:00'",) * 2, ("t.code = 'DE'",) * 2,
             ("t.level > 5",) * 2, ("t.at < date('2026-01-01')", "at < date '2026-01-01'"),
             ("t.wall > datetime('2026-01-01T00:00Z')", "wall > timestamptz '2026-01-01 00:00Z'"),
             ("t.closes = localtime('24:00')", "closes = time '24:00'"), ("size(t.code)", "length(code)")]
    cypher, sql = (", ".join(f"{pair[k]} AS c{i}" for i, pair in enumerate(pairs)) for k in (0, 1))
    shop.query(f"MATCH (t:t) RETURN t.id, {cypher}", f"SELECT id, {sql} FROM t")
    shop.agrees("loaded")
    shop.pg.sql("UPDATE t SET id = id + 10")
    shop.agrees("changed")


def what_differs_from_sql_is_named(running):
    shop = Tables(running, """
        CREATE TYPE level AS ENUM ('low', 'high'); CREATE DOMAIN rank AS level; CREATE EXTENSION citext;
        CREATE TABLE t (id int PRIMARY KEY, net int, gross int GENERATED ALWAYS AS (net * 2) STORED,
                        level rank, name text COLLATE "und-x-icu", plain text, mail citext, host inet,
                        at timestamptz, span interval, ref uuid, code char(3), mails citext[])""", "t")
    for text, words in [
            ("WHERE t.gross > 1 RETURN t.id", "1:19: t.gross: column 'gross' of 't' is generated"),
            ("RETURN t.Net", "1:20: t.Net: table 't' has no column 'Net', so this is null; case matters"),
            ("WHERE t.level > 'low' RETURN t.id", "1:19: t.level > 'low': column 'level' of 't' is an enum"),
            ("RETURN max(t.level)", "IN or CASE: 'low', 'high'"),
            ("WHERE t.name < 'b' RETURN t.id", "has the collation und-x-icu"),
            ("RETURN t.mail, count(*)", "column 'mail' of 't' ignores case"),
            ("WHERE t.mail CONTAINS '@a' RETURN t.id", "column 'mail' of 't' ignores case"),
            ("WHERE 'a' IN t.mails RETURN t.id", "column 'mails' of 't' ignores case"),
            ("RETURN min(t.host)", "has the type inet"),
            ("WHERE t.ref IN ['A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11'] RETURN t.id", "in lower case"),
            ("WHERE t.code = 'DE ' RETURN t.id", "end without spaces"),
            ("WHERE t.id = '1' RETURN t.id", "a number and a text are never equal"),
            ("WHERE t.at > 'yesterday' RETURN t.id", "cannot be read as a datetime"),
            ("RETURN t.net / 2", "keeps the fraction"),
            ("RETURN sum(t.span)", "this is a duration, but must be a number"),
            ("MATCH (u:T) RETURN u.id", "'T' matches nothing")]:
        found = shop.warnings(shop.query(f"MATCH (t:t) {text}"))
        check(any(words in warning for warning in found), f"{text}: {found}")
    quiet = shop.query("MATCH (t:t) WHERE t.level = 'low' AND t.plain < 'b' AND t.name = 'a' "
                       "AND t.at > '2026-01-01T00:00Z' RETURN t.net / 2.0")
    check(shop.warnings(quiet) == [], "a right query has none, though the table is empty")
    shop.pg.sql("ALTER TABLE t RENAME plain TO simple; INSERT INTO t (id) VALUES (1)")
    says(shop.rest, "continuousQueries", quiet, "table 't' has no column 'plain'")


main(numeric_is_exact, times_and_texts_compare_as_in_sql, what_differs_from_sql_is_named)
