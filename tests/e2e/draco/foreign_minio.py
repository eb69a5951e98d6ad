#!/usr/bin/python3
"""s3/v1 against MinIO, which checks signatures and says why it refuses."""
import json
import os
import signal
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from draco import Hub, put, refuses  # noqa: E402
from draco_desk import Desk  # noqa: E402
from draco_files import (BRIEF, ODD, PROBES, Run, draco, get, sickness, store_metric,  # noqa: E402
                         write_private)
from e2e import check, main, processes, run, wait_for  # noqa: E402

USER, KEY = "draft-test", "draft-test-key"
FILES = {"inputObjects": [{"name": ODD, "maxBytes": 100}],
         "outputObjects": [{"name": "out", "maxBytes": 100}]}


def start_minio(running):
    """The server, and the URL of a bucket."""
    at, port = running.directory("minio"), processes.free_port()
    server = processes.Server(
        [f"{os.environ['DRAFT_FOREIGN']}/bin/minio", "server", f"{at}/data",
         "--address", f"127.0.0.1:{port}"],
        env={"HOME": at, "MINIO_ROOT_USER": USER, "MINIO_ROOT_PASSWORD": KEY, "MINIO_BROWSER": "off",
             "MINIO_UPDATE": "off"}, log=f"{at}/log")
    server.remove = server.stop
    running.add(server)
    bucket = f"http://127.0.0.1:{port}/jobs"
    wait_for("the bucket", lambda: run(
        ["curl", "-sf", "--noproxy", "*", "-X", "PUT", "--aws-sigv4", "aws:amz:us-east-1:s3", "-u",
         f"{USER}:{KEY}", bucket]).code == 0, 120, 0.2)
    return server, bucket


def start_draco(running, bucket, key):
    secrets = running.directory("secrets")
    write_private(f"{secrets}/bucket", f"{USER}:{key}\n")
    hub = Hub(draco(running, f"--secrets.main.url=file://{secrets}", f"--draco.s3.url={bucket}",
                    "--draco.s3.secret=bucket"))
    desk = Desk(running, hub.node.address)
    desk.write("text", "abc")
    return hub, desk, hub.publish("work", {"objectProvider": "s3/v1"}, **FILES)


def files_of_a_job_pass_through_the_bucket(running, bucket):
    hub, desk, work = start_draco(running, bucket, KEY)
    replaced = hub.create(work)
    upload = replaced["inputObjects"][ODD]["toUpload"]
    put(upload)
    hub.on("Continue", replaced, providedObjects=[ODD])
    check(put(upload, b"x" * 5000) == 200, "a bucket takes a larger input after Continue")
    desk.agent("work", 'cat ../in/* | tr a-z A-Z >"$OUT_out"; grep -q null "$REQUEST" || seq 99 >"$OUT_out"')
    message = hub.get(replaced, waitMs=30000).get("statusMessage", "")
    check(message.startswith("download") and "at most 100 bytes" in message, f"the agent does not: {message}")
    done = desk.json("executions run work", f"{ODD}=text", "out=result")
    check(desk.read("result") == "ABC", "client and agent exchange their files")
    desk.refuses("executions run work -d 1", "upload 'out': it may have at most 100 bytes", f"{ODD}=text")
    url = done["outputObjects"]["out"]["toDownload"]["url"]
    check(get(url) == b"ABC" and desk.ok("executions delete", done["executionId"]).err == ""
          and get(url) == 404, "Delete removes them from the bucket")


def refusals_name_their_reason(running, bucket):
    hub, desk, work = start_draco(running, bucket, "a-wrong-key")
    desk.refuses("executions create work", "HTTP 403 SignatureDoesNotMatch", f"{ODD}=text")
    made = hub.create(work)
    refuses(lambda: hub.on("Continue", made, providedObjects=[ODD]), "UNAVAILABLE", "SignatureDoesNotMatch",
            "Draco's own check")
    warning = desk.ok("executions delete", made["executionId"]).err
    check("SignatureDoesNotMatch" in warning and "X-Amz" not in warning, warning)
    hub, desk, _ = start_draco(running, f"{bucket}-misspelt", KEY)
    desk.refuses("executions create work", "HTTP 404 NoSuchBucket", f"{ODD}=text")
    wait_for("the check", lambda: "NoSuchBucket" in sickness(hub.node))


def retention_waits_for_a_named_bucket(running, server, bucket):
    secrets = running.directory("secrets")
    write_private(f"{secrets}/bucket", f"{USER}:{KEY}\n")
    flags = [flag for name in ("a", "b") for flag in (f"--draco.stores.{name}.bucket={bucket}/{name}",
                                                      f"--draco.stores.{name}.secret=bucket")]
    node = draco(running, PROBES, f"--secrets.main.url=file://{secrets}", *flags,
                 "--draco.stores.b.keep=true",
                 "--draco.objects.rules=provider=s3/v1 store=b,tenant=default store=a")
    runs, urls = [Run(node, [ODD], version=BRIEF, objectProvider=p) for p in ("file/v1", "s3/v1")], []
    for it in runs:
        put(json.dumps(it.accessor(ODD)))
        it.go_on()
        urls.append(it.take()["files"][ODD]["url"])
    check([get(url) for url in urls] == [b"content"] * 2 and urls[0].startswith(f"{bucket}/a/"), "the rules")
    server.freeze()
    try:
        for it in runs:
            Hub(node).on("Cancel", it.created)
        wait_for("the outage", lambda: store_metric(node, "removals_pending", "a") == 1
                 and store_metric(node, "up", "a") == 0 and sickness(node), every=0.2)
    finally:
        os.kill(server.pid, signal.SIGCONT)
    wait_for("retention", lambda: get(urls[0]) == 404 and not sickness(node)
             and store_metric(node, "removals_pending", "b") == 0, 90, every=0.2)
    check(get(urls[1]) == b"content" and "X-Amz" not in node.output(), "a store with keep has its object")


def jobs_and_refusals(running):
    server, bucket = start_minio(running)
    files_of_a_job_pass_through_the_bucket(running, bucket)
    refusals_name_their_reason(running, bucket)
    retention_waits_for_a_named_bucket(running, server, bucket)


main(jobs_and_refusals)
