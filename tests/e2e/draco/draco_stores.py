#!/usr/bin/python3
"""Named stores: their rules, retention, health, shares at agents, and the example of a provider."""
import glob
import json
import os
import shutil
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from certificates import Authority, Files  # noqa: E402
from draco import Hub, start_cluster  # noqa: E402
from draco_desk import Desk  # noqa: E402
from draco_files import (BRIEF, ODD, PROBES, SLOW_DISK, SMALL, Run, Upload, at, draco,  # noqa: E402
                         get, put, sickness, signature, store_metric, upload, write_private)
from e2e import ALL, check, main, processes, run, wait_for  # noqa: E402
from small_disk import MIB, Small  # noqa: E402

FILES = {"inputObjects": [{"name": "in", "maxBytes": 100}], "outputObjects": [{"name": "out"}]}
UPPER = 'tr a-z A-Z <"$IN_in" >"$OUT_out"'


def objects(directory):
    return sorted(os.path.basename(path) for path in glob.glob(f"{directory}/*/*put/**", recursive=True)
                  if os.path.isfile(path) and not path.endswith(".lock"))


def unmount(directory):
    """What stays is an empty mount point."""
    os.rename(directory, f"{directory}.away")
    os.mkdir(directory)


def mount(directory):
    os.rename(f"{directory}.away", directory)


def stores(running, *names):
    home = running.directory("stores")
    for name in names:
        os.mkdir(f"{home}/{name}")
    return [f"{home}/{name}" for name in names]


def rules_choose_and_executions_keep_their_store(running):
    one, two = stores(running, "one", "two")
    both = [PROBES, f"--draco.stores.one.directory={one}", f"--draco.stores.two.directory={two}"]
    node = draco(running, *both, "--draco.objects.rules=tenant=acme store=two,extension=plain store=file,"
                 "tenant=default store=one")
    hub, it = Hub(node), Run(node, [ODD], 3, BRIEF, objectProvider="s3/v1")
    url = it.url(ODD)
    check([put(url, b"abcd"), put(url.replace("d=one", "d=two"), b"x"), put(url.replace("&d=one", ""), b"x"),
           put(url, b"abc")] == [413, 403, 403, 201] and objects(one) == [ODD], "a URL is for its store only")
    plain = hub.publish("plain", {"objectProvider": "az-blob/v1"}, **FILES)
    check(any("stands for file/v1" in warning for warning in plain["warnings"]), "Publish names the fallback")
    warning = hub.publish("bucket", {"objectProvider": "s3/v1"}, **FILES)["warnings"][0]
    check("no rule" in warning and "draco.s3.url" in warning, f"and what other tenants lack: {warning}")
    accessor = json.loads(hub.create(plain)["inputObjects"]["in"]["toUpload"])
    check(put(accessor["url"], b"x") == 201 and objects(f"{node.data}/objects") == ["in"], "an earlier rule")

    node.stop()
    node.flags = [*SMALL, *both, "--draco.objects.rules=store=two"]
    node.start()
    later = Run(node)
    check(put(later.url(), b"x") == 201 and objects(two) == ["in"], "new rules are for new executions")
    check(it.go_on()[0] == 202, "the earlier one finds its input")
    job = it.take()
    check(get(job["files"][ODD]["url"]) == b"abc" and put(job["files"]["out"]["url"], b"cba") == 201
          and objects(one) == [ODD, "out"], "and its job has the earlier store")
    check(hub.on("Delete", later.created) == {} and os.listdir(two) in ([], [".draco-store"]), "Delete")

    node.stop()
    node.flags = [*SMALL, PROBES]
    node.start()
    check(get(job["files"][ODD]["url"]) == 503, "a store that was taken from the configuration")
    hub.on("Cancel", it.created)
    wait_for("the check", lambda: "is not configured, but has objects to delete" in sickness(node))
    wait_for("its removal", lambda: "E110" in str(it.status()))
    node.stop()
    node.flags = [*SMALL, *both]
    node.start()
    wait_for("retention", lambda: os.listdir(one) == [".draco-store"] and not sickness(node))


def every_accessor_is_signed(running):
    node = draco(running, r"--draco.smb.share=\\nas\jobs")
    hub, names = Hub(node), [f"in{i}" for i in range(9)]
    work = hub.publish("work", inputObjects=[{"name": n} for n in names], outputObjects=[{"name": "out"}])
    made = [hub.create(work) for _ in range(5)]
    page = hub.call("ExecutionService/List")["executions"]
    listed = [json.loads(o["toUpload"]) for e in page for o in e["inputObjects"].values()]
    check(len(listed) == 45 and all(a["urlSignature"] for a in listed), "a page is whole and signed")
    hub.on("Continue", made[0])
    job, = hub.take(work, waitMs=30000)
    for text in (made[1]["inputObjects"]["in0"]["toUpload"], json.dumps(listed[0]),
                 job["outputObjects"]["out"]["accessor"]):
        accessor = json.loads(text)
        check(accessor["urlSignature"] == signature(node, accessor["url"]), "in Create, List and Take")
    hub.on("Continue", made[2])
    job, = hub.take(work, waitMs=30000, withoutSignatures=True)
    page = hub.call("ExecutionService/List", withoutResults=True)["executions"]
    pending = (page[0], hub.create(work, withoutSignatures=True), hub.get(made[1], withoutSignatures=True))
    for text in (job["outputObjects"]["out"]["accessor"],
                 *(e["inputObjects"]["in0"]["toUpload"] for e in pending)):
        check("url" in json.loads(text) and "urlSignature" not in text, "but not for those who decline it")
    path = Run(node, objectProvider="smb/v1").accessor()
    check(path["pathSignature"] == signature(
        node, f"{path['path']}|WriteOnly|{path['expirationDateTimeUtc']}"), "a path with mode and expiry")


def a_directory_that_hangs_stops_no_other(running):
    hung, other = stores(running, "hung", "other")
    node = draco(running, PROBES, f"--draco.stores.hung.directory={hung}",
                 f"--draco.stores.other.directory={other}",
                 "--draco.objects.rules=provider=s3/v1 store=hung,provider=smb/v1 store=other", env=SLOW_DISK)
    it, hang = Run(node, objectProvider="s3/v1"), f"{node.directory}/hang"
    write_private(hang, "")
    try:
        uploads = [Upload(it.url()).send(b"x") for _ in range(20)]  # more than there are threads
        wait_for("the check", lambda: "'hung': its directory does not answer" in sickness(node), 90, 0.5)
        check(put(it.url(), b"x") == 503 == it.go_on()[0], "new requests are refused")
        for provider in ("file/v1", "smb/v1"):
            well = Run(node, objectProvider=provider)
            check(put(well.url(), b"x") == 201 and well.go_on()[0] == 202, "another store works")
    finally:
        os.remove(hang)
    for waiting in uploads:
        waiting.socket.close()
    wait_for("its return", lambda: put(it.url(), b"x") == 201, every=0.2)


def dctl_and_agents_use_the_directory_of_a_share(running):
    share, = stores(running, "nas")
    node = draco(running, PROBES, r"--draco.stores.nas.share=\\nas\jobs", f"--draco.stores.nas.mount={share}",
                 "--draco.objects.rules=extension=work store=nas")
    hub, desk, option = Hub(node), Desk(running, node.address), f"--share=//NAS/jobs={share}"
    work = hub.publish("work", {"attempts": 1}, **FILES)
    desk.write("text", "abc")
    desk.write("large", "x" * 101)
    desk.refuses("executions create work in=text", r"the share \\nas\jobs is not mounted here")
    desk.refuses("executions create work in=text --share nas=x", "is not //SERVER/SHARE=DIRECTORY")
    desk.refuses("executions create work in=large", "at most 100 bytes", option)
    waiting = hub.create(work)
    hub.on("Continue", waiting)
    stranger = desk.agent("work", 'touch "$AT/ran"')
    wait_for("an agent without the share", lambda: "not mounted" in hub.get(waiting).get("statusMessage", ""))
    stranger.stop()
    check(not (desk.at / "ran").exists() and hub.get(waiting)["status"] in ("Queued", "Processing"),
          "it leaves the job to another")
    hub.on("Cancel", waiting)
    desk.agent("work", UPPER, options=[option])
    done = desk.json("executions run work in=text out=result", option)
    desk.ok("executions get", done["executionId"], "out=again", option)
    check(desk.read("result") == desk.read("again") == "ABC" and objects(share) == ["in", "out"],
          "files pass through the share")
    check(desk.ok("executions delete", done["executionId"]).err == "" and not objects(share), "Delete")


def another_leader_deletes_after_a_lost_mount_with_tls(running):
    (vault,), directory = stores(running, "vault"), running.directory("tls")
    files = Files(directory, "node", Authority(directory), "node")
    os.environ["SSL_CERT_FILE"] = files.ca
    cluster = start_cluster(running, 3, [*SMALL, *files.flags(), PROBES, "--draco.objects.rules=store=vault",
                                         f"--draco.stores.vault.directory={vault}",
                                         "--service.logging.level=info"], start=False)
    for node in cluster.nodes:
        node.url = lambda path, port=node.ports["http"]: f"https://127.0.0.1:{port}{path}"
        node.spawn()
    wait_for("the cluster", lambda: all(processes.http(n.url("/readyz"))[0] == 200 for n in cluster.nodes),
             90, every=0.2)
    a, b, c = cluster.nodes
    it, waiting = Run(a, version=BRIEF), Run(a)
    check(it.url().startswith("https://") and upload(at(b, it.url()), b"abc") == 201, "any instance takes it")
    it.node = c
    it.go_on()
    job = it.take()
    check(get(job["files"]["in"]["url"]) == b"abc", "any instance serves it")

    leader = wait_for("the marker",
                      lambda: next((n for n in cluster.nodes if "its marker" in n.output()), None))
    unmount(vault)
    wait_for("all instances", lambda: all(".draco-store" in sickness(n) and "does not work" in n.output()
                                          and store_metric(n, "up", "vault") == 0 for n in cluster.nodes),
             every=0.1)
    check(put(waiting.url(), b"x") == 503 == get(job["files"]["in"]["url"]) and waiting.go_on()[0] == 503
          and not os.listdir(vault), "an empty mount point is not taken for the store")
    Hub(c).on("Cancel", it.created)
    wait_for("the removal", lambda: store_metric(c, "removals_pending", "vault") == 1, every=0.1)
    leader.kill()
    mount(vault)
    wait_for("retention", lambda: os.listdir(vault) == [".draco-store"], 90)
    wait_for("health", lambda: all(not sickness(n) and store_metric(n, "removals_pending", "vault") == 0
                                   for n in cluster.living()), every=0.1)


def a_disk_that_is_read_only_or_out_of_inodes_is_reported(running):
    """Needs the right to mount."""
    disk = running.add(Small(f"{running.directory('disk')}/small", 20 * MIB, MIB)).path

    def remount(options):
        wait_for(options, lambda: run(["mount", "-o", f"remount,{options}", disk]).code == 0, every=0.1)

    node = draco(running, PROBES, f"--draco.stores.d.directory={disk}", "--draco.objects.rules=store=d")
    wait_for("the marker", lambda: "its marker" in node.output())
    it = Run(node)
    remount("ro")
    wait_for("the check", lambda: "Read-only" in sickness(node), every=0.1)
    check(put(it.url(), b"x") == 500, "an upload is refused")
    check("warnings" not in Hub(node).on("Delete", it.created), "a folder that was never made is removed")
    remount("rw,nr_inodes=6")
    wait_for("the check", lambda: "no room" in sickness(node) and store_metric(node, "up", "d") == 0,
             every=0.1)


def mistakes_in_the_configuration_are_named(running):
    secrets, url = running.directory("secrets"), "http://127.0.0.1:1/account/jobs"
    write_private(f"{secrets}/key", "account:not*base64")
    node = running.add(processes.service("draco", [*SMALL, f"--secrets.main.url=file://{secrets}"]))
    for flags, words in (
            (["objects.rules=store=nowhere"], "rule 1: no store 'nowhere'"),
            (["stores.a.directory=x", f"stores.a.bucket={url}"], "exactly one of"),
            (["stores.a.secret=key"], "exactly one of"),
            (["stores.s3.directory=x"], "are taken"),
            ([r"stores.a.share=\\nas\jobs"], "a share needs mount"),
            (["stores.a.directory=x", "stores.a.keep=yes"], "true or false"),
            ([f"azure.url={url}", "azure.secret=account:not*base64"], "not the key itself"),
            ([f"azure.url={url}", "azure.secret=not*base64=="], "not the key itself"),
            ([f"stores.a.container={url}", "stores.a.secret=key"], "draco.stores.a: the secret must be")):
        done = run([*node.argv(), *(f"--draco.{flag}" for flag in flags)], cwd=node.directory)
        said = done.out + done.err
        check(done.code != 0 and words in said and "not*base64" not in said, f"{words}: {said[-200:]!r}")


def the_example_provider_serves_a_job(running):
    registry, work = running.cluster(1, SMALL).endpoint, running.directory("provider")
    shutil.copytree(f"{processes.SOURCE}/examples/provider", work, dirs_exist_ok=True)
    check(run(["./generate.sh"], cwd=work, env={"CONTRACTS": f"{processes.SOURCE}/proto"}).code == 0,
          "the modules")
    rpc, http = (f"127.0.0.1:{port}" for port in processes.free_ports(2))
    running.add(processes.Server(
        [f"{processes.BIN}/dctl", "--endpoint", registry, "services", "register", "vault", "--grpc", rpc,
         "--check", "tcp", "--check-interval", "1s", "--", "./vault.py", rpc, http], work, log=f"{work}/log"))
    node = draco(running, f"--service.entrypoint=http://{registry}")
    hub, desk = Hub(node), Desk(running, node.address)
    extension = hub.publish("work", {"objectProvider": "vault/v1"}, **FILES)
    desk.write("text", "abc")
    wait_for("the provider", lambda: desk.run("executions create work").code == 0, 90, every=0.3)
    desk.agent("work", UPPER)
    done = desk.json("executions run work in=text out=result")
    accessor = done["outputObjects"]["out"]["toDownload"]
    check(desk.read("result") == "ABC" and accessor["urlSignature"] == signature(node, accessor["url"]),
          "files pass through it, and Draco signs its URLs")
    url = json.loads(hub.create(extension)["inputObjects"]["in"]["toUpload"])["url"]
    check([put(accessor["url"], b""), get(url), put(url.replace("limit=100", "limit=200"), b""),
           put(url, b"x" * 101)] == [403, 403, 403, 413], "a URL allows no more than it says")


def the_example_provider_serves_a_draco_with_tls(running):
    work = running.directory("provider")
    files = Files(work, "node", Authority(work), "node")
    os.environ["SSL_CERT_FILE"] = files.ca
    shutil.copytree(f"{processes.SOURCE}/examples/provider", work, dirs_exist_ok=True)
    run(["./generate.sh"], cwd=work, env={"CONTRACTS": f"{processes.SOURCE}/proto"})
    registry = running.add(processes.service("blueprint", [*SMALL, *files.flags()])).spawn().listening()
    node = running.add(processes.service(
        "draco", [*SMALL, *files.flags(), f"--service.entrypoint=https://{registry.address}",
                  "--service.network.operators=node"])).spawn().listening()
    desk = Desk(running, node.address)
    desk.dctl += files.client()
    for name, tls in (("plain", []), ("vault", [files.ca, files.certificate, files.key])):
        rpc, http = (f"127.0.0.1:{port}" for port in processes.free_ports(2))
        running.add(processes.Server(
            [f"{processes.BIN}/dctl", "--endpoint", registry.address, *files.client(), "services", "register",
             name, "--grpc", rpc, "--check", "tcp", "--check-interval", "1s", "--", "./vault.py", rpc, http,
             *tls], work, log=f"{work}/{name}.log"))
        profile = {"name": "default", "executionModel": "agent/v1", "objectProvider": f"{name}/v1"}
        desk.write(name, json.dumps({"name": name,
                                     "versions": [{"version": "1.0", "profiles": [profile], **FILES}]}))
        wait_for("Publish", lambda: desk.run("extensions publish -f", name).code == 0, 90, every=0.3)
    desk.write("text", "abc")
    wait_for("the advice", lambda: "answers without TLS" in desk.run("executions create plain").err, 90,
             every=0.5)
    wait_for("the check", lambda: b"'plain' is unavailable or times out" in processes.http(
        f"https://127.0.0.1:{node.ports['http']}/readyz")[2], every=0.2)
    wait_for("an upload", lambda: desk.run("executions create vault in=text").code == 0, 90, every=0.5)


main(rules_choose_and_executions_keep_their_store, every_accessor_is_signed,
     a_directory_that_hangs_stops_no_other,
     dctl_and_agents_use_the_directory_of_a_share, another_leader_deletes_after_a_lost_mount_with_tls,
     mistakes_in_the_configuration_are_named, the_example_provider_serves_a_job,
     the_example_provider_serves_a_draco_with_tls,
     *[a_disk_that_is_read_only_or_out_of_inodes_is_reported] * ALL)
