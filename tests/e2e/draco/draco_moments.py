#!/usr/bin/python3
"""Draco and its agents at awkward moments: stops, kills, a stalled disk, a wrong clock, a hung extension."""
import http.server
import os
import select
import signal
import sys
import threading
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from draco import Hub, refuses  # noqa: E402
from draco_files import SLOW_DISK, Run, draco, get, put  # noqa: E402
from e2e import ALL, check, main, processes, wait_for  # noqa: E402

POOL = ThreadPoolExecutor(8)
WRITE_LARGE = 'head -c 20000 /dev/zero >"$OUT_out"'  # too large to go with the report


def an_upload_ends_at_the_moment_of_continue(running):
    node = draco(running, env=SLOW_DISK)
    it, at = Run(node), Path(node.directory)
    put(it.url(), b"1")
    (at / "stall").touch()
    upload = POOL.submit(put, it.url(), b"22")
    wait_for("the rename", (at / "stalled").exists)
    it.go_on()
    url = it.take()["files"]["in"]["url"]
    first = POOL.submit(get, url)
    wait([first], 0.3)
    (at / "stalled").unlink()
    check(upload.result() == 201 and len(first.result()) == len(get(url)) == 2, "all read the same file")


def a_report_names_only_outputs_that_exist(running):
    it = Run(draco(running), ())
    job = it.take()
    refuses(lambda: it.report(job, "Succeeded", "out"), "INVALID_ARGUMENT", ["E114", "'out'"], "too early")
    url = job["files"]["out"]["url"]
    check(put(url.replace("?", "%00x?"), b"") == 400 and put(url + "&x=%00", b"") == 201,
          "a NUL does not cut the path short")
    it.report(job, "Succeeded", "out")
    check(get(it.result()["url"]) == b"", "after the upload it is accepted")


def a_result_after_the_end_is_refused(running):
    it = Run(draco(running), ())
    hub, job = Hub(it.node), it.take()
    put(job["files"]["out"]["url"], b"")
    first = hub.report(job, "Succeeded", resultData="1")
    for late in ({"resultData": "2"}, {"providedOutputObjects": ["out"]}, {"validationErrors": [{}]}):
        refuses(lambda: hub.report(job, "Succeeded", **late), "ABORTED", "another result", str(late))
    check(hub.report(job, "Succeeded", resultData="1") == hub.report(job, "Succeeded") == first,
          "a report with nothing new is accepted")


def start_agent(running, it, script):
    """Returns when the command has reported progress: the agent, and the pid in that message."""
    at = running.directory("agent")
    agent = processes.Server([f"{processes.BIN}/dctl", "--endpoint", it.node.address, "agents", "run",
                              it.extension, "--grace", "0", "--", "sh", "-c", script],
                             env=os.environ | {"TMPDIR": at}, log=f"{at}/log")
    agent.remove = agent.stop
    running.add(agent)
    return agent, int(wait_for("progress", lambda: it.status().get("statusMessage"), every=0.05))


def a_killed_agent_leaves_no_command(running):
    agent, pid = start_agent(running, Run(draco(running), ()), "sleep 40 & echo progress 1 $!; wait")
    child = os.pidfd_open(pid)
    agent.process.kill()
    check(select.select([child], [], [], 10)[0], "the child of the command has ended")


def finished_work_waits_for_the_storage(running):
    it = Run(draco(running), (), attempts=1)
    agent, pid = start_agent(running, it, f"sleep 40 & echo progress 1 $!; wait; {WRITE_LARGE}")
    it.node.kill()
    os.kill(pid, signal.SIGTERM)
    wait_for("a round of failed uploads", lambda: "cannot transfer" in agent.tail(), every=0.1)
    it.node.start()
    check(it.ended()["status"] == "Succeeded" and get(it.result()["url"]) == bytes(20000), "nothing is lost")


def an_agent_leaves_a_frozen_instance_within_a_lease(running):
    it = Run(draco(running), ())
    agent, _ = start_agent(running, it, "echo progress 1 $$; sleep 40")
    it.node.server.freeze()
    try:
        wait_for("the end of the connection", lambda: "UNAVAILABLE" in agent.tail(), 15, 0.1)
    finally:
        os.kill(it.node.server.pid, signal.SIGCONT)


def a_stalled_upload_does_not_hold_an_agent_that_stops(running):
    it = Run(draco(running, env=SLOW_DISK), ())
    at = Path(it.node.directory)
    (at / "stall").touch()
    agent, _ = start_agent(running, it, f"echo progress 1 $$; {WRITE_LARGE}")
    wait_for("the upload", (at / "stalled").exists)
    it.node.server.freeze()
    try:
        agent.process.terminate()
        wait_for("the agent's end", lambda: not agent.alive(), 20, 0.1)
    finally:
        (at / "stalled").unlink()
        os.kill(it.node.server.pid, signal.SIGCONT)


class Held(http.server.ThreadingHTTPServer):
    """An extension that answers when `free` is set."""
    request_queue_size = 512

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            self.server.jobs.append(self.rfile.read(int(self.headers["Content-Length"])))
            self.server.free.wait()
            self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n")

    def __init__(self, hub):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.jobs, self.free = [], threading.Event()
        self.extension = hub.publish(str(self.server_port), {
            "executionModel": "http-json/async/v1", "attempts": 1,
            "extensionSettings": {"executionUrl": f"http://127.0.0.1:{self.server_port}"}})
        threading.Thread(target=self.serve_forever, daemon=True).start()


def a_shutdown_waits_for_an_extension(running):
    hub = Hub(draco(running, "--service.drain_grace=15s"))
    held = Held(hub)
    made = hub.create(held.extension)
    wait_for("the job", lambda: held.jobs)
    stop = POOL.submit(hub.node.stop)
    wait_for("the drain", lambda: "draining" in hub.node.tail())
    wait([stop], 0.5)
    held.free.set()
    check(stop.result() == 0 and hub.node.start() and hub.get(made)["status"] == "Succeeded",
          "its answer counts")


def a_hung_extension_leaves_room_for_others(running):
    hub = Hub(draco(running))
    hung, other = Held(hub), Held(hub)
    list(POOL.map(hub.create, [hung.extension] * 280))
    wait_for("its share", lambda: len(hung.jobs) >= 256, 60)
    other.free.set()
    check(hub.create(other.extension, waitMs=20000)["status"] == "Succeeded" and len(hung.jobs) < 270,
          "another one is served")
    hung.free.set()
    wait_for("the rest", lambda: len(hung.jobs) == 280)


def pauses_end_after_the_clock_was_ahead(running):
    it = Run(draco(running, env={"LD_PRELOAD": f"{processes.BIN}/libclock_ahead.so"}), (), retryPause="1s")
    job = it.take()
    it.node.stop()
    it.node.env = None
    it.node.start()
    it.report(job, "Queued")
    check(it.take(), "the next attempt follows")


main(an_upload_ends_at_the_moment_of_continue, a_report_names_only_outputs_that_exist,
     a_killed_agent_leaves_no_command, finished_work_waits_for_the_storage, a_shutdown_waits_for_an_extension,
     a_hung_extension_leaves_room_for_others, pauses_end_after_the_clock_was_ahead,
     a_result_after_the_end_is_refused, a_stalled_upload_does_not_hold_an_agent_that_stops,
     *[an_agent_leaves_a_frozen_instance_within_a_lease] * ALL)
