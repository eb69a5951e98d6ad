#!/usr/bin/python3
"""az-blob/v1 against Azurite, which checks shared access signatures. All speak TLS."""
import base64
import hmac
import os
import re
import sys
import urllib.parse

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from certificates import Authority, Files  # noqa: E402
from draco import Hub  # noqa: E402
from draco_desk import Desk  # noqa: E402
from draco_files import (BRIEF, ODD, PROBES, Foreign, SMALL, Run, get, put, sickness,  # noqa: E402
                         store_metric, write_private)
from e2e import check, main, processes, run, wait_for  # noqa: E402

BLOCK = {"x-ms-blob-type": "BlockBlob"}


class Account:
    """Azurite with the account "acme"."""

    def __init__(self, running):
        clients = f"{processes.SOURCE}/tests/e2e/clients/run.sh"
        # The port is taken, and the wait for it begins, only when npm is through.
        installed = run([clients, "azurite/--version"], seconds=1900)
        check(installed.code == 0, f"Azurite is installed {installed.err[-300:]}")
        directory, port = running.directory("tls"), processes.free_port()
        self.tls = Files(directory, "node", Authority(directory), "node")
        self.key, self.url = base64.b64encode(os.urandom(64)).decode(), f"https://127.0.0.1:{port}/acme"
        os.environ |= {"SSL_CERT_FILE": self.tls.ca, "AZURITE_ACCOUNTS": f"acme:{self.key}"}
        Foreign(running, [clients, "azurite/serve.mjs", str(port),
                          running.directory("blobs"), self.tls.certificate, self.tls.key], port)
        del os.environ["AZURITE_ACCOUNTS"]

    def ask(self, method, path, query, **headers):
        """As the owner, with a signature for the whole account."""
        sas = {"sp": "rwdlc", "ss": "b", "srt": "sco", "se": "2099-01-01T00:00:00Z", "sv": "2020-02-10"}
        text = "acme\n{sp}\n{ss}\n{srt}\n\n{se}\n\n\n{sv}\n".format(**sas)
        sas["sig"] = base64.b64encode(hmac.digest(base64.b64decode(self.key), text.encode(), "sha256"))
        url = f"{self.url}/{path}?{query}&{urllib.parse.urlencode(sas)}"
        status, _, body = processes.http(url, b"" if method == "PUT" else None, headers, 30, method)
        if status // 100 != 2:
            raise processes.Failed(f"{method} {path}: {status} {body}")
        return body.decode()

    def blobs(self):
        return re.findall(r"<Name>([^<]*)", self.ask("GET", "jobs", "restype=container&comp=list"))


def a_missing_container_and_a_wrong_key_are_named(account, node):
    wait_for("both probes", lambda: "ContainerNotFound" in sickness(node)
             and "'wrong': HTTP 403" in sickness(node), every=0.1)
    code, text = Run(node, objectProvider="az-blob/v1").go_on()
    check(code == 503 and "ContainerNotFound" in text, f"Continue does not blame the client: {text}")
    account.ask("PUT", "jobs", "restype=container")
    wait_for("the container", lambda: store_metric(node, "up", "azure") == 1, every=0.1)
    check(store_metric(node, "up", "wrong") == 0, "the store with the wrong key stays down")


def a_signature_allows_one_thing(account, node):
    it = Run(node, [ODD], 3, objectProvider="az-blob/v1")
    url = it.url(ODD)
    check(url.startswith(f"{account.url}/jobs/{it.id}/input/") and "&spr=https&" in url
          and it.accessor(ODD)["requestHeaders"] == BLOCK, "the accessor")
    check("not been uploaded" in it.go_on()[1], "Continue asks the container")
    check(put(url, b"abcd", **BLOCK) == 201 and "has 4 bytes" in it.go_on()[1], "also for the size")
    check(put(url, b"abc", **BLOCK) == 201 and it.go_on()[0] == 202, "an upload replaces the earlier one")
    read = it.take()["files"][ODD]["url"]
    check([get(read), get(url), put(read, b"x", **BLOCK),
           put(url.replace("/input/", "/other/"), b"x", **BLOCK), get(read.replace("se=20", "se=21")),
           processes.http(url, seconds=30, method="DELETE")[0]]
          == [b"abc", 403, 403, 403, 403, 403], "one method on one blob, until one time")
    Hub(node).on("Cancel", it.created)
    check(Hub(node).on("Delete", it.created) == {} and not account.blobs(), "Delete, with an output missing")


def dctl_and_agents_use_the_container(running, account, node):
    work = Hub(node).publish("work", {"objectProvider": "az-blob/v1", "attempts": 1},
                             inputObjects=[{"name": ODD}], outputObjects=[{"name": "out"}])
    check("warnings" not in work, "Publish has nothing to say")
    desk = Desk(running, node.address)
    desk.dctl += ["--ca", account.tls.ca]
    desk.write("text", "abc")
    desk.agent("work", 'cat ../in/* | tr a-z A-Z >"$OUT_out"')
    done = desk.json("executions run work", f"{ODD}=text", "out=result")
    check(desk.read("result") == "ABC" and len(account.blobs()) == 2, "files pass through the container")
    check(desk.ok("executions delete", done["executionId"]).err == "" and not account.blobs(), "Delete")


def retention_tries_until_azure_allows_it(account, node):
    it = Run(node, version=BRIEF, objectProvider="az-blob/v1")
    put(it.url(), b"abc", **BLOCK)
    blob, lease = f"jobs/{it.id}/input/in", {"x-ms-lease-action": "acquire", "x-ms-lease-duration": "-1"}
    account.ask("PUT", blob, "comp=snapshot")
    account.ask("PUT", blob, "comp=lease", **lease)
    Hub(node).on("Cancel", it.created)
    wait_for("the failure", lambda: store_metric(node, "removals_failing", "azure") == 1
             and "cannot be deleted" in sickness(node) and "LeaseIdMissing" in node.output(), every=0.1)
    account.ask("PUT", blob, "comp=lease", **{"x-ms-lease-action": "break", "x-ms-lease-break-period": "0"})
    wait_for("retention", lambda: store_metric(node, "removals_failing", "azure") == 0, 90, every=0.1)
    check(not account.blobs(), "the blob is gone, although it had a snapshot")


def jobs_retention_and_refusals(running):
    account, secrets = Account(running), running.directory("secrets")
    write_private(f"{secrets}/right", f"\ufeffacme:{account.key}\r\n")
    write_private(f"{secrets}/wrong", "acme:d3Jvbmcga2V5")
    node = running.add(processes.service("draco", [
        *SMALL, *account.tls.flags(), PROBES, f"--secrets.main.url=file://{secrets}",
        f"--draco.azure.url={account.url}/jobs", "--draco.azure.secret=right",
        f"--draco.stores.wrong.container={account.url}/jobs", "--draco.stores.wrong.secret=wrong"]))
    node.url = lambda path: f"https://127.0.0.1:{node.ports['http']}{path}"
    node.spawn()
    wait_for("Draco", lambda: processes.http(node.url("/readyz"))[0] == 200, 90, every=0.1)
    a_missing_container_and_a_wrong_key_are_named(account, node)
    a_signature_allows_one_thing(account, node)
    dctl_and_agents_use_the_container(running, account, node)
    retention_tries_until_azure_allows_it(account, node)
    shown = node.output() + sickness(node)
    check(not any(secret in shown for secret in (account.key, "d3Jvbmcga2V5", "sig=")), "no secret is shown")


main(jobs_retention_and_refusals)
