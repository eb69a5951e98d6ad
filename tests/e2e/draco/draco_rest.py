#!/usr/bin/python3
"""Calls as clients of the original system make them, and the answers that those expect."""
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from draco import start_one  # noqa: E402
from e2e import check, main  # noqa: E402
from rest import body_of, fails, request_for, rest  # noqa: E402

NOBODY = "00000000-0000-4000-8000-000000000000"
OF_EXTENSION = "getExtension deleteExtension postNewExtension postNewExtensionVersion"
OF_VERSION = f"{OF_EXTENSION} getExtensionVersion getAllExtensionVersions deleteExtensionVersion"
STATUS = ("executionId status getExecutionStatusUrl putExecutionStatusUrl lastUpdatedUtc properties "
          "outputObjects")
PARTS = {
    "InputObject": ("objects/input/my%20file", {"name": "My File", "isRequired": True}),
    "OutputObject": ("objects/output/pdf", {"name": "pdf", "objectTypeUrl": "urn:pdf"}),
    "Service": ("services/billing%2Fv1", {"name": "billing/v1", "configuration": {"plan": "gold"}}),
    "ExecutionProfile": ("profiles/default", {
        "name": "default", "executionModel": "agent/v1", "objectProvider": "az-blob/v1", "isActive": True,
        "executionMode": "Gateway", "supportedPriorities": ["Normal", "High"],
        "clientConfiguration": {"a": "b"}, "extensionSettings": {"secret": "s"}}),
}


def members(value, names, text):
    check(set(value) == set(names.split()), f"members of {text} {set(value) ^ set(names.split()) or ''}")


def post(hub, url, model):
    answer = rest(hub, "POST", f"{url}?includeLinks=True&unknown=1", {"id": None, "unknown": [{}], **model})
    made = body_of(answer, 201)
    check(body_of(rest(hub, "GET", answer.headers["location"])) == {"model": made["model"], "links": None},
          "Location leads to what was created")
    return made["model"], made["links"]


def browse(hub):
    found, = body_of(rest(hub, "GET", "/catalog/search/docs/print"))["results"]
    members(found, "id name owner publisherName description category subcategory tags getExtensionDetailUrl",
            "a result")
    detail = body_of(rest(hub, "GET", found["getExtensionDetailUrl"] + "?searchId=1&actionId=2"))
    members(detail, "id name owner publisherName copyrightNotice extensionLogoUrl extensionCoverImageUrl "
            "category subcategory additionalInformationUrls tags clientRequirements availableVersions",
            "an extension")
    listed, = detail["availableVersions"]
    members(listed, "id version releaseNotes getVersionDetailUrl isCurrent", "a listed version")
    version = body_of(rest(hub, "GET", listed["getVersionDetailUrl"]))
    members(version, "id version releaseNotes requestTypeName responseTypeName getRequestTypeUrl "
            "getResponseTypeUrl getExtensionDetailUrl isLongRunning supportsValidation executionProfiles "
            "inputObjects outputObjects", "a version")
    check(version["inputObjects"]["my file"]["isRequired"] and version["executionProfiles"] == {"default": {
        "description": "", "executionMode": "Gateway", "supportedPriorities": ["Normal", "High"],
        "clientConfiguration": {"a": "b"}}}, "clients do not see the extension's settings")


def a_publisher_builds_an_extension_piece_by_piece(running):
    hub = start_one(running)
    extension, top = post(hub, "/extensions", {"Name": "pdf", "category": "docs", "subcategory": "print"})
    members(top, f"{OF_EXTENSION} getExtensionVersions", "an extension's links")
    check(extension["isActive"] and extension["tags"] == [] and extension["logoUrl"] == "", "empty values")
    version, links = post(hub, top["postNewExtensionVersion"],
                          {"version": 1.0, "executionExpirationPeriod": "1.02:03:04.5000000"})
    check((version["version"], version["executionExpirationPeriod"]) == ("1.0", "1.02:03:04"), "a version")
    members(links, " ".join([OF_VERSION, *(f"getAll{n}s postNew{n}" for n in PARTS)]), "a version's links")
    fails(rest(hub, "POST", top["postNewExtensionVersion"], version), 409, "exists", "the same version")
    fails(rest(hub, "POST", links["postNewExecutionProfile"], {}), 400, ["'name'", "'executionModel'"],
          "an empty profile")
    fails(rest(hub, "POST", links["postNewExecutionProfile"], {
        "name": "a|b", "objectProvider": "c|d", "executionModel": "agent/v1"}), 400,
        ["'name' must not", "'objectProvider' must not"], "the separator of signed fields")
    for noun, (path, model) in PARTS.items():
        part, own = post(hub, links[f"postNew{noun}"], model)
        members(own, f"{OF_VERSION} get{noun} getAll{noun}s delete{noun} postNew{noun}", f"{noun}'s links")
        check(own[f"get{noun}"] == hub.node.url(
            f"/extensions/{extension['id']}/versions/{version['id']}/{path}"), "its URL")
        check(part == {**part, **model, "name": model["name"].lower(), "extensionVersionId": version["id"]}
              and body_of(rest(hub, "GET", own[f"getAll{noun}s"])) == [{"model": part, "links": None}],
              "it reads as it was sent")
        fails(rest(hub, "POST", own[f"postNew{noun}"], model), 409, "exists", "a second one")
    browse(hub)
    for path, _ in PARTS.values():
        url = f"{links['getExtensionVersion']}/{path}"
        check([rest(hub, m, url).status for m in ("DELETE", "DELETE", "GET")] == [200, 200, 404], "deleted")
    for url in (links["deleteExtensionVersion"], links["deleteExtension"]):
        check(body_of(rest(hub, "GET", url))["model"]["isActive"] and body_of(rest(hub, "DELETE", url)) == ""
              and not body_of(rest(hub, "GET", url))["model"]["isActive"], "deactivated")
    check(len(body_of(rest(hub, "GET", top["getExtensionVersions"]))) == 1, "the version is still listed")
    check(rest(hub, "DELETE", f"/extensions/{NOBODY}").status == 200, "deleting nothing")


def a_client_runs_an_execution(running):
    hub = start_one(running)
    pdf = hub.publish("pdf", inputObjects=[{"name": "original", "isRequired": True}],
                      outputObjects=[{"name": "pdf"}])
    data = {"pages": [1, 2 ** 70], "é": None}
    request = request_for(pdf, priority="high", properties={"order": 7}, requestData=data, profileName=None)
    run = body_of(rest(hub, "POST", "/execution", request, {"Idempotency-Key": "k"}), 202)
    members(run, "executionId executionStatus putContinueExecutionUrl getExecutionStatusUrl message "
            "properties provideObjects", "to-continue")
    again = body_of(rest(hub, "POST", "/execution", request, {"Idempotency-Key": "k"}), 202)
    check(again["executionId"] == run["executionId"], "one execution for one key")
    fails(rest(hub, "POST", "/execution", request_for(pdf), {"Idempotency-Key": "k"}), 400, "[E117]: ",
          "the key for another request")
    go_on, status = run["putContinueExecutionUrl"], run["getExecutionStatusUrl"]
    members(body_of(rest(hub, "GET", status)), f"{STATUS} inputObjects expirationDateTimeUtc", "a status")
    refusal = body_of(rest(hub, "PUT", go_on, {"providedObjects": []}), 400)
    check(refusal["message"].startswith("[E114]: "), "a refused continue says again what to upload")
    upload = refusal["provideObjects"]["original"]["toUpload"]
    members(upload, "url urlSignature httpMethod accessMode expirationDateTimeUtc requestHeaders",
            "an accessor")
    body_of(rest(hub, "PUT", upload["url"], b"text"), 201)
    queued = body_of(rest(hub, "PUT", go_on, {"providedObjects": ["original"]}), 202)
    check((queued["status"], queued["properties"]) == ("Queued", {"order": "7"}), "it is queued")
    fails(rest(hub, "PUT", go_on, {}), 400, "[E115]: ", "a second start")
    job, = hub.take(pdf, waitMs=20000)
    hub.beat([job])
    check(job["priority"] == 4 and str(2 ** 70) in job["requestParameters"], "data keeps all its digits")
    key = {"statusUpdateKey": job["statusUpdateKey"], "executionTimeoutDateTimeUtc": "0001-01-01T00:00:00"}
    fails(rest(hub, "PUT", status, {"statusUpdateKey": "x", "status": "Failed"}), 403, "key", "a wrong key")
    fails(rest(hub, "PUT", status, {**key, "status": "Done"}), 400, "[E111]: ", "an unknown status")
    check(body_of(rest(hub, "PUT", status, {**key, "percentComplete": 0}))["percentComplete"] == 0, "0 %")
    body_of(rest(hub, "PUT", status, {**key, "status": "Succeeded", "resultData": data}))
    ended = body_of(rest(hub, "GET", status))
    check(ended["resultData"] == data and "inputObjects" not in ended, "the result is embedded")


def the_status_code_tells_the_outcome(running):
    hub = start_one(running, ["--draco.public-url=https://hub.example/draco/"])
    pdf = hub.publish("pdf", {"attempts": 1})
    errors = [{"errorId": "1", "errorCode": "c", "errorMessage": "m", "errorData": {"line": 3}}]
    for outcome, code in (("Succeeded", 200), ("Failed", 500), ("ValidationFailed", 400)):
        request = request_for(pdf, idempotencyKey=outcome)
        path = f"/execution/{body_of(rest(hub, 'POST', '/execution', request), 202)['executionId']}/status"
        job, = hub.take(pdf, waitMs=20000)
        body_of(rest(hub, "PUT", path, {"status": outcome, "validationErrors": errors,
                                        "statusUpdateKey": job["statusUpdateKey"]}))
        ended = body_of(rest(hub, "POST", "/execution", {**request, "waitMs": 20000}), code)
        check(ended["status"] == outcome and ended["validationErrors"] == errors
              and ended["getExecutionStatusUrl"] == f"https://hub.example/draco{path}", f"{outcome}: {code}")
    run = body_of(rest(hub, "POST", "/execution", request_for(pdf, priority=4)), 202)
    job, = hub.take(pdf, waitMs=20000)
    ended = body_of(rest(hub, "PUT", f"/execution/{run['executionId']}/status",
                         {"status": 6, "statusUpdateKey": job["statusUpdateKey"]}))
    check((job["priority"], ended["status"]) == (4, "Succeeded"), "numbers stand for names")
    for method, path, body, code, words in (
            ("POST", "/execution", request_for(pdf, priority=3), 400, "[E102]: "),
            ("POST", "/execution", {"priority": "x"}, 400, ["[E100]: ", " [E101]: ", " [E102]: "]),
            ("POST", "/Execution/", request_for(pdf, extensionId=NOBODY), 400, "[E103]: "),
            ("POST", "/execution", b"", 400, "empty"),
            ("POST", "/execution", b'{"properties": [1]}', 400, ["'properties'", "line 1, column 16"]),
            ("POST", "/execution", b'{"requestData":' + b"[" * 9999, 400, "deeper"),
            ("POST", "/execution", request_for(pdf, requestData="x" * 300000), 400, "262144"),
            ("GET", "/execution/%ff/status", None, 404, "[E110]: "),
            ("PUT", "/execution/x/continue", {}, 404, "[E110]: "),
            ("PUT", "/execution/x/status", {}, 404, "[E110]: "),
            ("GET", "/execution/x", None, 404, "route"),
            ("GET", "/execution", None, 405, "POST"),
            ("GET", "/catalog/extensions/" + "%ff" * 999, None, 404, "[E103]: "),
            ("POST", f"/extensions/{NOBODY}/versions", {"version": "1.0"}, 404, "[E103]: "),
            ("POST", f"/extensions/{pdf['id']}/versions/x/services", {"name": "a"}, 404, "[E105]: "),
            ("DELETE", f"/extensions/{pdf['id']}/versions//", None, 404, "route"),
            ("DELETE", f"/extensions/{pdf['id']}/versions/", None, 405, "GET")):
        fails(rest(hub, method, path, body), code, words, f"{method} {path[:30]}")


main(a_publisher_builds_an_extension_piece_by_piece, a_client_runs_an_execution,
     the_status_code_tells_the_outcome)
