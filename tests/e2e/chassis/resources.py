#!/usr/bin/python3
"""Styles of JSON, partial updates and patterns by REST (depot/), and the guides about them."""
import http.client
import json
import re
from urllib.parse import quote

import lib  # noqa: F401
import console
from e2e import check, main, processes, release_only, run, wait_for

CRATE = {"id": "a", "shelfNumber": 4, "size": "SIZE_LARGE", "maybe": 0, "tags": ["x", "y"], "person": "ann",
         "price": {"currency": "EUR", "cents": "5"}, "labels": {"a": "1", "fooBar": "2"},
         "prices": dict.fromkeys("79", {"currency": "USD", "cents": "1"})}


class Depot:
    def __init__(self, running, *flags, **options):
        self.service = running.service("depot", flags, **options)
        self.connection = http.client.HTTPConnection("127.0.0.1", self.service.ports["http"], timeout=30)

    def __call__(self, line, body=None, kind="application/json"):
        self.connection.request(*line.split(" "), body if body is None else json.dumps(body),
                                {} if body is None else {"content-type": kind})
        answer = self.connection.getresponse()
        return answer.status, json.loads(answer.read())

    def refuses(self, line, body, words, status=400, **more):
        got = self(line, body, **more)
        check(got[0] == status and words in got[1]["message"], f"{line}: {str(got)[:200]}")
        return got[1]


def merged(target, patch):
    """RFC 7396, section 2."""
    if not isinstance(patch, dict):
        return patch
    result = dict(target) if isinstance(target, dict) else {}
    for name, value in patch.items():
        if value is None:
            result.pop(name, None)
        else:
            result[name] = merged(result.get(name), value)
    return result


def a_patch_is_a_merge_patch(running):
    depot = Depot(running)
    stored = {**CRATE, "freeForm": {"a": {"b": "c", "d": "e"}, "list": [1], "text": "t"}}
    depot("PUT /crate", stored)
    for patch in ({}, {"shelfNumber": 9}, {"shelfNumber": None, "maybe": None}, {"maybe": 3}, {"price": None},
                  {"price": {"cents": "7"}}, {"price": {}}, {"tags": ["z"]}, {"tags": None}, {"person": None},
                  {"deposit": None}, {"labels": {"a": None, "b `.,": "3"}}, {"labels": {}}, {"labels": None},
                  {"labels": {"": "e", "none": None}}, {"prices": {"7": {"cents": "2"}}},
                  {"prices": {"7": None}},
                  {"prices": {"-8": {"currency": "GBP", "cents": "3"}}}, {"grams": "9", "serial": "0"},
                  {"packedAt": "2030-01-01T00:00:00Z"}, {"freeForm": {"a": {"b": None, "f": {"g": 1}}}},
                  {"freeForm": {"text": {"now": "an object", "not": None}, "a": "flat"}},
                  {"freeForm": {"new": {}, "text": {}, "a": {}}}, {"freeForm": {"new": {"deep": {}}}},
                  {"freeForm": {"list": [None, {"kept": None}], "new": {"deep": {"none": None}}}}):
        status, answer = depot("PATCH /crates/a", patch, "application/merge-patch+json; charset=utf-8")
        check((status, answer.get("crate")) == (200, merged(stored, patch)),
              f"{patch}: {answer.get('paths', answer)}")
    answer = depot("PATCH /crates/a", {"shelf_number": 0, "deposit": {"currency": "EUR", "cents": 1}})[1]
    check(answer["paths"] == ["shelf_number", "deposit.currency", "deposit.cents"]
          and not {"person", "shelfNumber"} & set(answer["crate"]),
          "zero is a value, and a oneof changes sides")
    check(depot("PATCH /crates/a", {"later": 1, "colour": 2})[1]["crate"] == stored,
          "what is ignored clears nothing")
    for query, body in (("", {"sizes": ["SIZE_NEW"]}), ("?update_mask=size", {"size": "SIZE_NEW"})):
        depot.refuses(f"PATCH /crates/a{query}", body, "SIZE_NEW")
    depot.refuses("POST /depot.v1.Depot/Update",
                  {"crate": {"size": "SIZE_NEW"}, "update_mask": "size,is_open"}, "SIZE_NEW")
    stored = {"id": "a", "deposit": CRATE["price"]}
    depot("PUT /crate", stored)
    answer = depot("PATCH /crates/a", {"deposit": {}, "freeForm": {}})[1]
    check(answer["crate"] == {**stored, "freeForm": {}} and "deposit.{}" in answer["paths"],
          "an empty object makes what is absent, and keeps what is there")
    depot.refuses("PATCH /crates/a", {"price": {"later": 1}}, "price.currency")
    depot.refuses("PUT /crate", CRATE, "Content-Type", 415, kind="application/merge-patch+json")


def a_mask_chooses_and_is_checked(running):
    depot = Depot(running)
    depot("PUT /crate", CRATE)

    def patched(mask, body):
        return depot(f"PATCH /crates/a?updateMask={quote(mask)}", body)[1].get("crate")
    check(patched("shelfNumber, colour", {"shelfNumber": 1, "price": {"cents": -1}})
          == {**CRATE, "shelfNumber": 1},
          "a field outside the mask is neither changed nor checked, and a reserved one is ignored")
    check(patched("labels.fooBar,labels.`x,y`", {"labels": {"x,y": "3"}})["labels"] == {"a": "1", "x,y": "3"},
          "the keys of a map stay as they are written")
    check(patched("labels", {"labels": {"b": "1"}})["labels"] == {"b": "1"}, "a whole map is replaced")
    price = {"currency": "GBP", "cents": "7"}
    check(patched("price", {"price": price})["price"] == price, "a second attempt has the same new values")
    check(patched("*", {"isOpen": True}) == {"id": "a", "isOpen": True}, "* replaces everything")
    check(patched("", {"isOpen": True}) == {**CRATE, "isOpen": True}, "an empty mask is none")
    for mask, words in (("shelv", "path 'shelv': depot.v1.Crate has no field"), ("price.cent", "'cent'"),
                        ("tags.0", "as a whole"), ("packedAt.seconds", "as a whole"),
                        ("prices.x", "this key"), ("id,", "path ''"), ("labels.`a", "backticks"),
                        ("price..cents", "dots"), ("id.{}", "dots"), ("{}", "dots"),
                        ("id," * 1000 + "id", "at most 1000")):
        error = depot.refuses(f"PATCH /crates/a?update_mask={quote(mask, ',')}", {}, words)
    check(error["details"][0]["debug"]["fieldViolations"][0]["field"] == "update_mask", "with a detail")
    depot.refuses("PATCH /crates/a", {"price": {"cents": 0}}, "crate.price.cents: is 0")
    depot.refuses("PATCH /crates/a?updateMask=price.currency", {}, "crate.price.currency: must match")
    depot.refuses("PATCH /crates/a", {"prices": {"7": {"cents": -1}}}, "crate.prices[7].cents")
    depot.refuses("PATCH /crates/too-long-an-id", {"isOpen": True}, "crate.id: has 14 characters")
    depot.refuses("PATCH /crates/a", {"labels": {"c": "", "d": ""}}, "labels: has 4 items")
    depot.refuses("PATCH /crates/a", {"deposit": {"cents": 1}}, "deposit.currency")
    depot.refuses("PATCH /crates/a", {"labels": dict.fromkeys(map(str, range(1001)), "")}, "more than 1000")
    depot.refuses("PATCH /crates/a", {"freeForm": {"k" * 2000: {"a": 1}}}, "longer than 1024 bytes")


def styles_and_unknown_input(running):
    depot = Depot(running)
    check(depot("GET /all?utm_source=%ff&price.new=1&id.x=1&shelfNumber=2")[1]["shelf_number"] == 2,
          "unknown parameters are ignored")
    check(depot("POST /all", {"new": {"a": 1}, "size": "SIZE_NEW"})[1]["size"] == "SIZE_UNSPECIFIED",
          "and fields")
    depot.refuses("GET /all?size=SIZE_NEW", None, "SIZE_NEW")
    check(depot("GET /all?tags[]=a&tags%5B%5D=b")[1]["tags"] == ["a", "b"], "a list may have brackets")
    for name in ("shelfnumber", "Shelf-Number", "tags[0]", "price[cents]", "price.Cents"):
        depot.refuses(f"GET /all?{name}=1", None, "the field is called")
    depot.refuses("GET /all?id[]=a", None, "is no list")
    depot.refuses("PATCH /crates/a?update_mask.paths=id", {}, "update_mask.paths")
    depot.refuses("GET /all?id=%ff", None, "UTF-8")
    depot.refuses("GET /zeros?utm_source=x", None, "utm_source")
    depot.refuses("POST /names", {"new": 1}, "'new'")
    check(depot("POST /foreign", {"unitPrice": {"currency": "EUR", "cents": "9007199254740993"}})[1]
          == {"amount_due": 0, "unit_price": {"currency": "EUR", "cents": 9007199254740993}},
          "the style of a message holds for those within it")
    check(depot("POST /depot.v1.Names/Echo", {"isOpen": True})[1] == {"is_open": True},
          "JSON calls have the style")


def patterns(running):
    depot = Depot(running)
    for note, status in (("xaabx", 200), ("é😀", 200), ("éx\n", 400), ("x" * 200000 + "ab", 200), ("b", 400)):
        check(depot("POST /standard", {"note": note})[0] == status, f"{note[-8:]!r}: {status}")
    began = processor_time(depot.service)
    depot.refuses("POST /standard", {"note": "a" * 5000 + "!b"}, "note: is too long or complex")
    depot.refuses("POST /standard", {"note": "b"}, 'note: must match "(a+)+b')
    depot.refuses("POST /standard", {"note": "a" * 1000000 + "!b"}, "note: is too long or complex")
    depot.refuses("POST /standard", {"marks": ["a" * 14 + "c"] * 50000}, "is too long or complex")
    check(processor_time(depot.service) - began < 5, "backtracking has a limit, also for a whole request")
    check(depot("POST /standard", {"marks": ["x" * 600 + " b.png", *["ab"] * 50000]})[0] == 200,
          "a search may take longer than its text, and the next request has its own limit")
    check(depot("POST /standard", {"marks": ["01" * 250000]})[0] == 200, "a group may repeat for a long text")
    depot.refuses("POST /standard", {"marks": ["01" * 250000 + "2"]}, "must match")


def processor_time(service):
    return service.metric("process_cpu_seconds_total")


def a_second_answer_is_logged(running):
    depot = Depot(running)
    for _ in range(2):
        depot.refuses("GET /twice", None, "the first answer", 404)
        depot.refuses("GET /status/404", None, "the first answer", 404)
    wait_for("the errors", lambda: depot.service.output().count("has answered twice") == 4)
    check("still here" in depot.service.output() and depot.service.ready(), "the service goes on")


def a_route_that_answers_5xx_has_an_error_span(running):
    depot = Depot(running, "--service.tracing.rate=0", "--service.tracing.slow=0")
    for status in (200, 409, 500, 503):
        check(depot(f"GET /status/{status}")[0] == status, f"the route answers {status}")

    def kept():  # a span ends after its answer
        found = depot("POST /draft.process.v1.ProcessService/Spans", {"limit": 9})[1].get("spans", [])
        return len(found) >= 2 and sorted(found, key=lambda span: -int(span["startTimeUnixNano"]))
    spans = wait_for("two spans", kept)
    check([span["status"]["message"] for span in spans] == ["UNAVAILABLE", "INTERNAL"]
          and {"key": "http.response.status_code", "value": {"intValue": "503"}} in spans[0]["attributes"],
          f"the failures are kept: {spans}")


def page_tokens_are_signed(running):
    folder = running.directory("databases")

    def shows(name, file):
        return running.service("shows", [f"--databases.main.url=sqlite:{folder}/{file}"], name=name)
    one, same, other = shows("one", "a"), shows("same", "a"), shows("other", "b")
    for service in (one, other):
        for name in "xy":
            show = {"id": name, "title": name, "starts": "2030-05-01T19:00:00Z"}
            processes.http(service.url("/v1/shows"), json.dumps(show).encode(),
                           {"content-type": "application/json"})
    token = json.loads(processes.http(one.url("/v1/shows?page_size=1"))[2])["next_page_token"]
    check([processes.http(service.url(f"/v1/shows?page_token={token}"))[0] for service in (one, same, other)]
          == [200, 200, 400], "the same program makes other tokens with another database")


@release_only("under sanitizers the linker drops nothing")
def what_is_not_used_is_not_linked(running):
    for symbol, user, other in (("chassis_consensus_open", "blueprint", "echo"),
                                ("raft_step", "blueprint", "echo"), ("chassis_update_ops", "depot", "echo"),
                                ("sql_page_migrations", "depot", "orders")):
        found = [f" {symbol}\n" in run(["nm", "--defined-only", f"{processes.BIN}/{name}"]).out
                 for name in (user, other)]
        check(found == [True, False], f"{user} has {symbol}, and {other} has not")
    for program, wanted in (("depot", True), ("echo", False)):
        needed = run(["readelf", "-d", f"{processes.BIN}/{program}"]).out
        check("NEEDED" in needed and ("libpcre2" in needed) == wanted, f"{program} links PCRE2: {wanted}")
    done = run([f"{processes.BIN}/echo", "--log-end"])
    check(done.code == 2 and "not replicated" in done.err, "echo says so")


PAGES = "docs/guide/resources.md", "docs/reference/contracts.md#The form of JSON"


def follow_guides(running, *flags):
    shows = running.service("shows", flags)
    for page in PAGES:
        console.follow(page, {}, r'(?<=token":")[\w-]+', {"localhost:8091": shows.url("")[7:]})


def the_guides_on_sqlite(running):
    follow_guides(running)
    for page in PAGES:
        console.check_excerpts(page, "examples/shows", "tests/e2e/depot")


def the_guides_and_the_kit_on_postgresql(running):
    from postgres_server import PASSWORD, Postgres
    pg = running.add(Postgres())
    url = f"postgres://drasi:{quote(PASSWORD, '')}@127.0.0.1:{pg.port}/shop?sslmode=disable"
    follow_guides(running, f"--databases.main.url={url}")

    def kit(program, *words, url=url, **env):
        return run([f"{processes.BIN}/{program}", *words], env={"CHASSIS_TEST_POSTGRES": url, **env},
                   seconds=200)
    for program in ("depot_test", "shows_test", "orders_test"):
        done = kit(program, "--seeds", "1")
        check(done.code == 0, f"{program} passes beside tables of the same names {done.err}")
    schemas = "SELECT count(*) FROM pg_namespace WHERE nspname LIKE 'test%'"
    check(pg.sql(schemas) == "0" and "shelf_is_positive" in pg.server.tail(2000),
          "they ran there, and left nothing")
    pg.sql("CREATE EXTENSION citext")
    for right in ("NOCREATEDB", "CREATEDB"):
        pg.sql(f"ALTER ROLE drasi {right}", "postgres")
        done = kit("depot_test", "mistakes_are_warned_of", "--seeds=1", "--patience=100",
                   DEPOT_MIGRATION='CREATE EXTENSION IF NOT EXISTS "citext"; CREATE TABLE users (a citext);'
                                   'CREATE TABLE crates (id text, code text)')
        check(done.code == 0 if right == "CREATEDB" else "may not create a database" in done.err,
              f"an extension with {right} {done.err}")
    check(pg.sql("SELECT count(*) FROM pg_database WHERE datname LIKE 'test%'") == "0", "no database is left")
    pg.sql("CREATE FUNCTION no() RETURNS event_trigger LANGUAGE plpgsql AS $$BEGIN RAISE 'not here'; END$$;"
           "CREATE EVENT TRIGGER no ON ddl_command_end WHEN TAG IN ('CREATE INDEX') EXECUTE FUNCTION no()",
           "postgres")
    done = kit("shows_test")
    check(done.code == 1 and "not here" in done.err and pg.sql(schemas) == "0", "nor does a test that fails")
    done = kit("shows_test", "the_last_seat_is_sold_once", "--seed", "1")
    check("or databases test_" in done.err and pg.sql(schemas) == "1", "unless it is repeated alone")
    done = kit("shows_test", url=url.replace(quote(PASSWORD, ""), "wr0ng"))
    check(done.code == 1 and "CHASSIS_TEST_POSTGRES: cannot" in done.err and "wr0ng" not in done.err,
          "a server that refuses fails the test")


def the_kit_prints_each_mistake_once(running):
    done = run([f"{processes.BIN}/depot_test", "mistakes_are_warned_of", "--seeds=2"])
    for words in ('"method":"/depot.v1.Depot/Violate"', '"column":"id"', '"enum":"depot.v1.Size"',
                  "id IN ($1, code)"):
        check(done.code == 0 and done.out.count(words) == 1, f"{words} {done.out}")


def a_star_in_the_body_masks_all(running):
    depot = Depot(running)
    depot("PUT /crate", CRATE)
    got = depot("POST /depot.v1.Depot/Update", {"crate": {"id": "b"}, "updateMask": "*"})
    check(got[0] == 200 and got[1]["crate"] == {"id": "b"}, f"the crate is replaced: {got}")


def a_dropped_member_is_logged(running):
    depot = Depot(running)
    depot("PUT /crate", {**CRATE, "isOpen": True})
    for crate in (CRATE, {"id": "b", "isOpen": False}):
        got = depot("POST /depot.v1.Depot/Update", {"crate": crate})
        check(got[1]["crate"]["isOpen"], "without mask_from_body, false changes nothing")
    wait_for("the warning", lambda: "is_open in depot.v1.Change" in depot.service.output())
    check(depot.service.output().count("mask_from_body") == 1, "no other member is named")


def numbers_ignore_the_locale(running):
    work = processes.workdir("locale")
    run(["localedef", "-c", "-f", "ANSI_X3.4-1968", f"{work}/comma"],
        stdin='LC_NUMERIC\ndecimal_point ","\nthousands_sep "."\ngrouping 3\nEND LC_NUMERIC\n')
    depot = Depot(running, env={"LOCPATH": work, "DEPOT_LOCALE": "comma"})
    for line, body in (("POST /standard", {"ratio": 19.75}), ("GET /standard?ratio=19.75", None)):
        check(depot(line, body) == (200, {"ratio": 19.75}), line)
    depot.connection.request("GET", "/metrics")
    text = depot.connection.getresponse().read().decode()
    check('le="0.' in text and not re.search(r"\d,\d+$", text, re.M), "metrics have points")


main(the_kit_prints_each_mistake_once, a_star_in_the_body_masks_all, numbers_ignore_the_locale,
     a_dropped_member_is_logged,
     a_patch_is_a_merge_patch, a_mask_chooses_and_is_checked, styles_and_unknown_input, patterns,
     a_second_answer_is_logged, a_route_that_answers_5xx_has_an_error_span, page_tokens_are_signed,
     what_is_not_used_is_not_linked, the_guides_on_sqlite, the_guides_and_the_kit_on_postgresql)
