#!/usr/bin/python3
"""The test kit from outside: what the failing tests of tests/unit/kit/mistakes.c report, that seeds
repeat, and that a test touches neither the network nor the disk."""
import os
import re
import shlex
import tempfile

import lib  # noqa: F401
from e2e import check, main, run

MISTAKES = f"{os.environ['DRAFT_BIN']}/bank_mistakes"


def races_are_found_and_repeat(running):
    for test in ("race", "narrow_race", "deadlock"):
        found = run([MISTAKES, test])
        check(found.code == 1 and re.search(rf"^FAILED {test}, seed \d+\n.*mistakes.c:\d+: ", found.err),
              f"{test} is found, with file and line")
        command = shlex.split(re.search(r"repeat: +(.*)", found.err).group(1))
        again = run(command)
        check(again.code != 0 and again.err == found.err, "the printed command gives the same report and log")
    codes = {run([MISTAKES, "narrow_race", "--seed", str(seed)]).code == 0 for seed in range(1, 21)}
    check(codes == {True, False}, "some seeds miss the narrow race: they do change the order")


def a_seed_decides_everything(running):
    def log(seed):
        done = run([MISTAKES, "order_of_calls", "--seed", str(seed), "--verbose"])
        check(done.code == 0 and done.out.count('"tried"') == 4, f"seed {seed} logs four calls")
        return done.out
    logs = [log(seed) for seed in range(1, 7)]
    check(logs == [log(seed) for seed in range(1, 7)], "the same seed gives the same order, times and ids")
    check(len({tuple(re.findall(r'"how":"(\d)"', text)) for text in logs}) >= 3,
          "other seeds give other orders")


REPORTS = {
    "race": 'differs at \'cents\'\n  expected: {"cents":70}\n  actual:   {"cents":"',
    "deadlock": "deadlock: thread 'worker' waits for a lock at 0x",
    "no_answer": "the call of Misbehave has not ended after 10 minutes of virtual time",
    "no_end_after_the_deadline": "a cancelled call has not ended",
    "endless_loop": "a thread does not come back",
    "crash": "the process crashed",
    "wrong_status": "expected: OK\n  actual:   FAILED_PRECONDITION: too little money",
    "wrong_text": "expected: FAILED_PRECONDITION: frozen",
    "wrong_default": "differs at 'orders.0.cents'",
    "wrong_length": "differs at 'orders'",
    "wrong_renamed_field": "differs at 'orders.0.to'",
    "misspelt_pattern": "has no field 'sents'",
    "unknown_method": "no method 'Rob', but: Withdraw Get",
    "unknown_key": "did you mean 'bank.fee'",
    "late_key": "the service runs already",
    "no_fake": "kit.v1.Ledger/Book was called at 'ledger', which has no fake",
    "no_http_fake": "GET https://rates.invalid/eur?day=1 was requested, which has no fake",
    "no_subscriber": "no subscription of the service takes",
    "second_answer": "Misbehave has answered twice",
    "not_published": "'money.withdrawn' differs\n  expected: 1\n  actual:   0",
}


def failures_say_what_is_wrong(running):
    for test, text in REPORTS.items():
        done = run([MISTAKES, test, *["--patience=2"] * (test == "endless_loop")])
        check(done.code == 1 and text in done.err and f"{test} --seed " in done.err, f"{test}: {text!r}")
    for words in (["nothing"], ["--seed"], ["--seed", "0"], ["--seeds=x"], ["--fast"]):
        done = run([MISTAKES, *words])
        check(done.code == 2 and "usage:" in done.err, f"{words} is refused")


def no_socket_and_no_file(running):
    for program in ("bank_test", "ledger_test"):
        trace(program)


def trace(program):
    with tempfile.TemporaryDirectory(dir=os.environ["DRAFT_TMP"]) as work:
        os.mkdir(f"{work}/a folder")
        with open(f"{work}/a folder/config.yaml", "w", encoding="utf-8") as f:
            f.write("not: [read")
        done = run(["strace", "-f", "--seccomp-bpf", "-e", "trace=%network,%file,eventfd2",
                    "-o", f"{work}/calls", f"{os.environ['DRAFT_BIN']}/{program}", "--seeds", "1"],
                   cwd=f"{work}/a folder", env={"DRAFT_BANK_FEE": "9", "NOTIFY_SOCKET": f"{work}/notify"})
        check(done.code == 0, f"the tests pass beside a config.yaml and variables {done.err}")
        with open(f"{work}/calls", encoding="utf-8") as f:
            calls = f.read()
        check("eventfd2(" in calls, "the trace shows the tests' processes")
        check(not re.findall(r"\b(socket|socketpair|connect|bind|sendto)\(", calls), "no socket")
        written = [line for line in re.findall(r".*(?:O_CREAT|O_WRONLY|O_RDWR|mkdir|rename|unlink).*", calls)
                   if not re.search(r"/proc/self/task/|[.]gcda", line)]  # threads' names, gcov's counters
        check(not written, f"no file is written {written[:3]}")


main(races_are_found_and_repeat, a_seed_decides_everything, failures_say_what_is_wrong, no_socket_and_no_file)
