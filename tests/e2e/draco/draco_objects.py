#!/usr/bin/python3
"""Draco's own storage of files: presigned URLs, limits, proxies, several instances, removal."""
import base64
import glob
import hmac
import os
import re
import ssl
import sys
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from draco import Hub, make_key, restart_later, start_cluster  # noqa: E402
from draco_files import (ODD, SLOW_DISK, SMALL, Foreign, Run, Upload, await_sweep,  # noqa: E402
                         await_takeover, call, draco, get, partial, put, write_private)
from e2e import ALL, check, dctl, main, processes, release_only, run, wait_for  # noqa: E402
from rest import rest  # noqa: E402
from small_disk import MIB, Small  # noqa: E402


def the_example_stores_and_returns_a_file(running):
    url, content = running.service("files").url("/files"), os.urandom(9 * MIB)
    status, _, name = processes.http(url, content, method="PUT", seconds=30)
    check(status == 201 and get(f"{url}/{name.decode()}") == content, "9 MiB come back")
    check(get(f"{url}/files.log") == 404, "other files are not served")


def files_go_from_client_to_agent_and_back(running):
    node, content = draco(running), os.urandom(5 * MIB + 1)
    it = Run(node, ["in", ODD], objectProvider="az-blob/v1")
    check({name: (o["toUpload"]["httpMethod"], o["toUpload"]["accessMode"]) for name,
           o in it.created["provideObjects"].items()}
          == dict.fromkeys(it.inputs, ("PUT", "WriteOnly")), "one upload accessor for each input")
    expiry = int(re.search(r"&e=(\d+)", it.url())[1])
    check(expiry % 300 == 0 and 3500 < expiry - time.time() <= 3900, "it lasts an hour, rounded up")
    code, text = it.go_on()
    check(code == 400 and text.count("[E114]") == 2, f"what was not uploaded is named: {text}")
    check([put(it.url(ODD), b"old"), put(it.url(ODD), content), put(it.url(), b"")] == [201] * 3, "uploads")
    check(put(it.url(ODD), b"x", **{"Content-Range": "bytes 1-1/2"}) == put(it.url(ODD) + "&comp=block", b"x")
          == 400,
          "a part does not replace the whole")
    check(it.reversed(ODD) == content[::-1], "the result comes back")
    url, result = it.result()["url"], content[::-1]
    ranges = {"1-2": result[1:3], "70000-": result[70000:], "-3": result[-3:], "2-99999999": result[2:],
              "99999999-": 416,
              "-0": 416, "3-1": result, "-": result, "0-1,4-5": result}
    check(all(get(url, Range=f"bytes={r}") == wanted for r, wanted in ranges.items()), "ranges")
    headers = processes.http(url, method="HEAD")[1]
    check((headers["Content-Length"], headers["Content-Disposition"]) == (str(len(result)), "attachment"),
          "HEAD")
    with ThreadPoolExecutor(20) as pool:
        check(all(pool.map(lambda _: get(url) == result, range(20))), "twenty downloads at once")
    with urllib.request.urlopen(url) as broken_off:
        broken_off.read(1)
    wait_for("closed files", lambda: "/objects/" not in run(["ls", "-l", f"/proc/{node.server.pid}/fd"]).out)


def late_uploads_are_refused(running):
    node = draco(running)
    it = Run(node)
    put(it.url(), b"input")
    slow = Upload(it.url()).send(b"late")
    wait_for("the upload", lambda: partial(node))
    it.go_on()
    check(slow.send(b"").status() == put(it.url(), b"late") == 409,
          "an input after Continue, also if begun before")
    old = it.take()
    check(put(old["files"]["out"]["url"], b"old") == 201, "the first attempt writes")
    Hub(it.node).report(old, "Queued", interrupted=True)
    new = it.take()
    check(get(new["files"]["in"]["url"]) == b"input" and put(new["files"]["out"]["url"], b"new") == 201,
          "the second too")
    check(put(old["files"]["out"]["url"], b"late") == 409, "the first no longer")
    it.report(new, "Succeeded", "out")
    check(put(new["files"]["out"]["url"], b"late") == 409 and get(it.result()["url"]) == b"new",
          "the result stays")
    wait_for("no partial file", lambda: not partial(node))


def a_new_deadline_brings_new_urls(running):
    it = Run(draco(running), (), request={"requestData": "private"})
    job = it.take()
    answer = rest(Hub(it.node), "PUT", job["putExecutionStatusUrl"], {
        "statusUpdateKey": job["statusUpdateKey"], "executionTimeoutDateTimeUtc": "2099-01-01T00:00:00Z"})[1]
    new = answer["token"]["outputObjects"]["out"]["accessor"]
    check(new["expirationDateTimeUtc"] == "2099-01-01T00:05:00Z" and put(new["url"], b"late") == 201
          and "private" not in str(answer), "they last as long, and give nothing to read")
    it.report(job, "Succeeded", "out")
    check(get(it.result()["url"]) == b"late", "the output arrives")


def altered_and_expired_urls_are_refused(running):
    node = draco(running)
    it = Run(node, ["in", "other"])
    url = it.url()
    altered = [url[:i] + ("1" if url[i] != "1" else "2") + url[i + 1:]
               for i in range(url.index(it.id), len(url))]
    altered += [url.replace(*pair) for pair in [("/in?", "/other?"), ("/input/", "/output/"), ("a=0", "a=00"),
                                                (it.id, Run(node).id)]]
    check([u for u in altered if put(u, b"x") != 403] == [], f"{len(altered)} altered URLs")
    check(put(url, b"x") == 201 and get(url) == get(url.replace("m=PUT", "m=GET")) == 403, "another method")
    key = re.search("&k=([^&]+)", url)[1]
    with open(f"{node.data}/keys/{key}.secret", encoding="ascii") as f:
        secret = bytes.fromhex(f.read())

    def until(expiry):
        mac = hmac.digest(secret, f"draco-url-v1\nGET\n{it.id}\ninput\nin\n0\n{expiry}\n0".encode(), "sha256")
        text = base64.urlsafe_b64encode(mac).decode()[:-1]
        return f"{url.split('?')[0]}?m=GET&a=0&e={expiry}&n=0&k={key}&s={text}"
    now = int(time.time())
    check(get(until(now + 600)) == b"x" and get(until(now - 2)) == put(until(now + 600), b"y") == 403,
          "expired; read only")

    def remove(signed):
        """As another instance does once the execution is deleted."""
        mac = hmac.digest(secret, f"draco-delete-v1\n{signed}".encode(), "sha256")
        query = f"k={key}&s={base64.urlsafe_b64encode(mac).decode()[:-1]}"
        status = processes.http(node.url(f"/objects/x/{it.id}?{query}"), seconds=120, method="DELETE")[0]
        return status, os.path.exists(f"{node.data}/objects/{it.id}")
    check(remove(Run(node).id) == (403, True) and remove(it.id) == (204, False),
          "files are removed only with the MAC of their execution")


def a_large_file_is_refused_while_it_is_sent(running):
    node = draco(running, "--draco.objects.bytes-max=10")
    url = Run(node, max_bytes=MIB).url()
    check(put(url, bytes(MIB)) == 201 and put(url, bytes(MIB + 1)) == put(Run(node).url(), bytes(11)) == 413,
          "to the byte")
    check(Upload(url, "Content-Length: 10000000000").status() == 413, "by its length, before the first byte")
    check(Upload(url).send(bytes(MIB + 1)).status() == 413, "without a length, before its end")
    node.stop()
    pem = f"{node.directory}/tls"
    run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj",
         "/CN=t",
         "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", f"{pem}.key", "-out", pem])
    node.spawn([f"--service.network.tls.certificate={pem}",
                f"--service.network.tls.key={pem}.key"]).listening()
    tls = ssl.create_default_context(cafile=pem)
    wait_for("an upload with TLS", lambda: Upload(url, tls=tls).send(bytes(MIB)).send(b"").status() == 201)
    check(Upload(url, tls=tls).send(bytes(MIB + 1)).status() == 413, "with TLS")


@release_only("it measures memory")
def a_slow_disk_does_not_grow_the_process(running):
    node, mib = draco(running, env=SLOW_DISK), 10240 if ALL else 96
    it = Run(node, max_bytes=mib * MIB)
    upload, before, most = Upload(it.url()), node.server.memory()["RssAnon"], 0
    for _ in range(mib):
        upload.send(bytes(MIB))
        most = max(most, node.server.memory()["RssAnon"] - before)
    check(upload.send(b"").status() == 201 and most < 6 * MIB, f"{mib} MiB took {most // 1024} KiB of memory")
    file = os.stat(f"{node.data}/objects/{it.id}/input/in")
    check(file.st_size == mib * MIB and file.st_blocks == 0, "all went to the slow disk")


def a_full_disk_refuses_uploads_and_recovers(running):
    node = draco(running, env=SLOW_DISK)
    it = Run(node, max_bytes=1 << 50)
    check(Upload(it.url(), f"Content-Length: {1 << 50}").status() == 507,
          "what cannot fit is refused at once")
    write_private(f"{node.directory}/full", "")
    check(Upload(it.url()).send(b"x").status() == 507 and it.go_on()[0] == 400,
          "a failed write stores nothing")
    os.unlink(f"{node.directory}/full")
    check(put(it.url(), bytes(3)) == 201 and it.reversed() == bytes(3), "with room it works again")
    wait_for("no partial file", lambda: not partial(node))


def uploads_leave_room_on_a_real_disk(running):
    """Needs the right to mount."""
    disk = running.add(Small(f"{running.directory('disk')}/small", 100 * MIB, 80 * MIB))
    url = Run(draco(running, f"--draco.objects.directory={disk.path}")).url()
    check(put(url, bytes(15 * MIB)) == Upload(url).send(bytes(15 * MIB)).status() == 507,
          "a tenth stays free")
    disk.free()
    check(put(url, bytes(15 * MIB)) == 201, "with room it works again")


def broken_uploads_leave_nothing(running):
    node = draco(running, "--service.drain_grace=100ms")
    it = Run(node)
    put(it.url(), b"whole")
    for end in (lambda: upload.socket.close(), lambda: check(node.stop() == 0, "a shutdown") or node.start(),
                lambda: node.kill() and node.start()):
        upload = Upload(it.url()).send(b"half")
        wait_for("the upload", lambda: partial(node))
        end()
        wait_for("no partial file", lambda: not partial(node))
    check(it.reversed() == b"elohw", "the acknowledged file is still there")


def urls_live_as_long_as_their_key(running):
    node = draco(running)
    keys, it = f"{node.data}/keys", Run(node)
    old = glob.glob(f"{keys}/*")
    make_key(keys, "zz")
    new = wait_for("the new key",
                   lambda: "&k=zz&" in (a := it.status()["inputObjects"]["in"]["toUpload"])["url"] and a,
                   every=0.1)
    signed = run(["sh", "-c", "openssl dgst -sha512 -sign zz.pem | base64 -w0"], new["url"], cwd=keys).out
    check(new["urlSignature"] == signed, "openssl makes the same urlSignature")
    check(put(it.url(), b"x") == put(new["url"], b"x") == 201, "both URLs work")
    for path in old:
        os.unlink(path)
    wait_for("the end of the old URL", lambda: put(it.url(), b"x") == 403, every=0.1)
    check(put(new["url"], b"x") == 201, "the new one stays")


def haproxy_may_change_host_and_prefix(running):
    port, content = processes.free_port(), os.urandom(5 * MIB)
    node = draco(running, f"--draco.public-url=http://127.0.0.1:{port}/hub/")
    write_private(f"{node.directory}/proxy.cfg", f"""global\n maxconn 20\nlisten hub
        mode http\n bind 127.0.0.1:{port}
        option forwardfor\n http-request set-header Host inner.test\n http-request replace-path /hub(.*) \\1
        server draco 127.0.0.1:{node.ports['http']}\n""")
    Foreign(running, ["/usr/sbin/haproxy", "-f", f"{node.directory}/proxy.cfg"], port)
    it = Run(node, [ODD], len(content))
    check(it.url(ODD).startswith(f"http://127.0.0.1:{port}/hub/objects/"), "the URL names the proxy")
    check(Upload(it.url(ODD)).send(content + b"x").status() == 413, "an early refusal passes it")
    check(put(it.url(ODD), content) == 201 and it.reversed(ODD) == content[::-1], "so do files")


def behind_fuse(running, *flags):
    """Three instances, and a function that sends a URL through Fuse's HAProxy."""
    port = processes.free_port()
    entry = f"--service.entrypoint=http://{running.cluster(1, SMALL).endpoint}"
    running.service("fuse", [entry, f"--fuse.listener.port={port}", "--fuse.haproxy.enabled",
                             "--fuse.haproxy.stop",
                             f"--fuse.haproxy.directory={running.directory('proxy')}"])
    cluster = start_cluster(running, 3, [*SMALL, entry, *flags])
    return cluster, lambda url: re.sub(r":\d+/", f":{port}/", url, count=1)


def fuse_finds_the_files_of_a_dead_instance(running):
    cluster, proxied = behind_fuse(running)
    await_takeover(cluster)
    a, b = cluster.followers()
    it = Run(a)
    wait_for("the route", lambda: put(proxied(it.url()), b"abc") == 201, every=0.1)
    a.kill()
    it.node = b
    check(it.reversed() == b"cba", "the others do the rest")
    url = proxied(it.result()["url"])
    wait_for("the result at Fuse", lambda: all(get(url) == b"cba" for _ in range(6)), every=0.1)


def a_shared_directory_outlives_an_instance(running):
    cluster, proxied = behind_fuse(running, "--draco.objects.shared",
                                   f"--draco.objects.directory={running.directory('shared')}")
    a, b = cluster.followers()
    it = Run(a)
    a.stop()
    it.node = b
    wait_for("the old URL at Fuse", lambda: put(proxied(it.url()), b"abc") == 201, every=0.1)
    check(it.reversed() == b"cba", "the others do the rest")
    url = it.result()["url"]
    wait_for("a leader", cluster.leader).kill()
    check(get(url) == b"cba", "a download needs no majority")


def old_files_are_removed_but_not_soon_after_a_restore(running):
    root = running.directory("objects")
    flags = [*SMALL, f"--draco.objects.directory={root}", "--draco.objects.sweep-interval=100ms"]
    node = running.service("draco", [*flags, "--draco.objects.restore-grace=3s"])
    kept, brief = Run(node), Run(node, version={"keepFor": "00:00:01"})
    os.mkdir(f"{root}/photos")
    check(put(kept.url(), b"x") == put(brief.url(), b"x") == 201, "two uploads")
    os.symlink(f"{root}/{kept.id}", f"{root}/{brief.id}/link")
    call(node, "ExecutionService/Cancel", executionId=brief.id)
    wait_for("the removal", lambda: not os.path.exists(f"{root}/{brief.id}"))
    check(put(brief.url(), b"x") == 404, "a removed execution takes no file")
    backup = f"{node.directory}/backup"
    check(dctl(node.address, "cluster", "backup", backup).code == 0, "a backup")
    newer = Run(node)
    put(newer.url(), b"x")
    node.stop()
    node = running.add(processes.service("draco", flags))
    check(run([*node.argv(), "--restore", backup]).code == 0, "a restore")
    restart_later(node, 3600)
    wait_for("the new leader's epoch", lambda: call(node, "AgentService/List") == {})
    await_sweep(restart_later(node, 25 * 3600 - 300))
    check(os.path.exists(f"{root}/{newer.id}"),
          "the file of an execution that the backup does not know stays for 24 hours from the restore")
    restart_later(node, 25 * 3600)
    wait_for("the removal", lambda: not os.path.exists(f"{root}/{newer.id}"))
    check(os.path.exists(f"{root}/{kept.id}/input/in") and os.path.exists(f"{root}/photos"),
          "nothing else is removed")


main(the_example_stores_and_returns_a_file, files_go_from_client_to_agent_and_back, late_uploads_are_refused,
     a_new_deadline_brings_new_urls,
     altered_and_expired_urls_are_refused, a_large_file_is_refused_while_it_is_sent,
     a_slow_disk_does_not_grow_the_process,
     a_full_disk_refuses_uploads_and_recovers, broken_uploads_leave_nothing, urls_live_as_long_as_their_key,
     haproxy_may_change_host_and_prefix, fuse_finds_the_files_of_a_dead_instance,
     a_shared_directory_outlives_an_instance, old_files_are_removed_but_not_soon_after_a_restore,
     *[uploads_leave_room_on_a_real_disk] * ALL)
