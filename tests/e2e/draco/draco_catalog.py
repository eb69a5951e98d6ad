#!/usr/bin/python3
"""Draco's catalog: publishing, versions, removal and search."""
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from draco import refuses, start_one  # noqa: E402
from e2e import check, main  # noqa: E402
from rest import body_of, fails, rest  # noqa: E402

PUBLISH, GET = "ExtensionService/Publish", "ExtensionService/Get"
SEARCH, REMOVE = "ExtensionService/Search", "ExtensionService/Remove"


def names(hub, **request):
    return [e["name"] for e in hub.call(SEARCH, **request).get("results", [])]


def all_mistakes_are_in_one_answer(running):
    hub = start_one(running)
    refuses(lambda: hub.call(PUBLISH, name="x", versions=[{"version": "1.0", "profiles": [{}]}]),
            "INVALID_ARGUMENT", ["profiles[0].name' is required", "profiles[0].executionModel' is required"],
            "a profile without name and model")
    for version, word in (
            *(({"version": v}, "2 to 4 numbers") for v in ("1", "1.", "1.x", "1.2.3.4.5", "1.99999999999")),
            *(({"keepFor": v}, "hh:mm:ss") for v in ("60", "24:00:00", "00:00:00", "9999.00:00:00")),
            *(({"inputObjects": [{"name": v}]}, "lower case") for v in ("..", "a/b", "a\\b", "a\nb", "A")),
            ({"outputObjects": [{"name": "a"}] * 2}, "twice"),
            ({"outputObjects": [{"name": f"o{i}"} for i in range(65)]}, "limit of 64"),
            ({"requestTypeUrl": "/relative"}, "absolute URL"),
            ({"requestTypeUrl": "JavaScript:x"}, "absolute URL"),
            ({"releaseNotes": "x" * 16385}, "limit of 16384"),
            *(({"profile": {"objectProvider": v}}, "SERVICE/VERSION")
              for v in ("nonsense", "a b/v1", "/v1", "a/", "S3/v1", "file/v2")),
            *(({"profile": {"executionModel": "http-json/sync/v1", "extensionSettings": v}}, "executionUrl")
              for v in ({}, {"executionUrl": "localhost:1"})),
            ({"profile": {"attempts": 101}}, "limit of 100"),
            ({"profile": {"executionMode": "direct"}}, "required in Direct mode"),
            ({"profile": {"supportedPriorities": ["Urgent"]}}, "Low, Normal and High")):
        refuses(lambda: hub.publish("x", **version), "INVALID_ARGUMENT", word, str(version)[:50])
    refuses(lambda: hub.call(PUBLISH, name="x", features={str(i): "x" * 1000 for i in range(40)}),
            "FAILED_PRECONDITION", "32768", "a very large extension")
    check(names(hub, all=True) == [], "nothing was stored")
    it = hub.publish("x")
    check(rest(hub, "POST", f"/extensions/{it['id']}/versions/{it['versions'][0]['id']}/profiles",
               {"name": "b", "executionModel": "http-json/sync/v1", "objectProvider": "none"})[0] == 201,
          "the original's route takes a profile that cannot run")


def versions_are_numbers_and_do_not_change(running):
    hub = start_one(running)
    for number in ("9.0", "10.0", "9.10.1", "9.2"):
        pdf = hub.publish("pdf", {"attempts": 3, "extensionSettings": {"a": "1", "b": "2"}}, version=number)
    check([v["version"] for v in pdf["versions"]] == ["10.0", "9.10.1", "9.2", "9.0"], "newest first")
    check(hub.publish("pdf", {"extensionSettings": {"b": "2", "a": "1"}}, version="9.2")["versions"]
          == pdf["versions"]
          and hub.call(PUBLISH, **pdf) == pdf, "the same content again changes nothing")
    for number in ("9.0", "09.0.0"):
        refuses(lambda: hub.call(PUBLISH, name="pdf", versions=[{"version": "11.0"}, {"version": number}]),
                "ALREADY_EXISTS", "'9.0'", f"{number} with other content")
    refuses(lambda: hub.call(PUBLISH, name="pdf", versions=[{"version": "2.0"}, {"version": "2.0.0"}]),
            "INVALID_ARGUMENT", "twice", "two equal versions")
    hub.node.kill()
    hub.node.start()
    check(hub.call(GET, id="pdf") == pdf, "refusals and a crash have changed nothing")
    hub.call(PUBLISH, id=pdf["id"], name="paper")
    check(names(hub) == ["paper"] and hub.call(GET, id="paper")["versions"] == pdf["versions"], "a new name")
    twin = body_of(rest(hub, "POST", "/extensions", {"name": "paper"}), 201)["model"]
    refuses(lambda: hub.publish("paper"), "FAILED_PRECONDITION", [pdf["id"], twin["id"]], "a shared name")
    hub.call(REMOVE, id=twin["id"])
    check(hub.call(GET, id="paper")["id"] == pdf["id"], "an inactive twin is not in the way")


def an_inactive_extension_is_gone_for_clients(running):
    hub = start_one(running)
    hub.publish("pdf")
    pdf = hub.publish("pdf", version="2.0")
    early, detail = hub.create(pdf), f"/catalog/extensions/{pdf['id']}"
    hub.call(REMOVE, id=pdf["id"], versionId=pdf["versions"][0]["id"])
    left = body_of(rest(hub, "GET", detail))["availableVersions"]
    check([(v["version"], v["isCurrent"]) for v in left] == [("1.0", True)], "the version before is current")
    fails(rest(hub, "GET", f"{detail}/versions/{pdf['versions'][0]['id']}"), 404, "E106", "its details")
    refuses(lambda: hub.create(pdf), "FAILED_PRECONDITION", "E106", "an execution of the version")
    hub.call(REMOVE, id=pdf["id"])
    check(names(hub) == [] and names(hub, all=True) == ["pdf"], "only a search for all finds the extension")
    fails(rest(hub, "GET", detail), 404, "E104", "its details")
    refuses(lambda: hub.create(pdf), "FAILED_PRECONDITION", "E104", "an execution of the extension")
    check(hub.take(pdf, waitMs=20000)[0]["executionId"] == early["executionId"], "an earlier one still runs")
    check(hub.publish("pdf", version="2.0") == pdf, "publishing brings both back")


def search_finds_by_text_category_and_page(running):
    hub = start_one(running)
    hub.call(PUBLISH, name="office", description='Makes a PDF of "any" file', category="docs", tags=["Word"])
    hub.call(PUBLISH, name="pdf", category="docs", subcategory="print", publisherName="ÄRGER GmbH")
    hub.call(PUBLISH, name="merge-pdf")
    for i in range(12):
        hub.call(PUBLISH, name=f"filter-{i:02}", category="still images")
    for request, expected in (
            ({"q": "PDF"}, ["pdf", "merge-pdf", "office"]), ({"q": " word  pdf"}, ["office"]),
            ({"q": "ärger"}, ["pdf"]), ({"q": '"any"'}, ["office"]),
            *(({"q": q}, []) for q in ('"pdf"', "pdf OR filter", "*", "p.f", "%", "pdf -merge", "' or 1=1")),
            ({"category": "docs"}, ["office", "pdf"]), ({"category": "doc"}, []),
            ({"category": "docs", "subcategory": "print"}, ["pdf"]),
            ({"q": "filter", "pageIndex": 1}, ["filter-10", "filter-11"]),
            ({"pageIndex": 2 ** 31, "pageSize": 2}, [])):
        check(names(hub, **request) == expected, f"{request} finds {expected}")
    page = body_of(rest(hub, "GET", "/catalog/search/still%20images?q=1+filter&pageSize=2&pageIndex=1"))
    check([e["name"] for e in page.pop("results")] == ["filter-11"]
          and page == {"pageIndex": 1, "pageSize": 1, "totalPages": 2, "totalResults": 3}, "a page by REST")
    fails(rest(hub, "GET", "/catalog/search?pageIndex=-1&pageSize=0"), 400,
          ["'q'", "pageIndex", "pageSize"], "three mistakes")
    refuses(lambda: names(hub, pageSize=101), "INVALID_ARGUMENT", "100", "a page that is too large")
    refuses(lambda: names(hub, q="a " * 33), "INVALID_ARGUMENT", "32 words", "too many words")


main(all_mistakes_are_in_one_answer, versions_are_numbers_and_do_not_change,
     an_inactive_extension_is_gone_for_clients, search_finds_by_text_category_and_page)
