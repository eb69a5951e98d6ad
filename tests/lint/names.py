#!/usr/bin/python3
"""names.py NM BUILD: each global name in the archives that users link has a prefix of Draft's.

The linker lets a program's own name replace that of an archive, without a word."""
import re
import subprocess
import sys

MESSAGES = r"(core|draft|google)__"
# ASan reads its options from a function, and marks each variable. The kit wraps functions of libc.
TOOLS = r"__asan_default_options$|__odr_asan[._]|__wrap_|__x86\.get_pc_thunk|DW\.ref\."
CLIENTS = (r"(actors|certificates|cluster|core|draft|events|extensions|history|key_value|networking|queries"
           r"|routing|service_discovery)_")
ALLOWED = {
    "libchassis.a": rf"chassis_|{MESSAGES}|{TOOLS}",
    "libchassis_test.a": rf"chassis_|{TOOLS}",
    "libraft.a": rf"raft_|{TOOLS}",
    "libplatform.a": rf"{CLIENTS}|{TOOLS}",
}


def list_names(nm: str, archive: str) -> set[str]:
    lines = subprocess.run([nm, "--defined-only", "--extern-only", archive], capture_output=True, text=True,
                           check=True).stdout.splitlines()
    return {words[2] for words in map(str.split, lines) if len(words) == 3}


def main(nm: str, build: str) -> int:
    failed = 0
    for archive, allowed in ALLOWED.items():
        names = list_names(nm, f"{build}/{archive}")
        strangers = sorted(name for name in names if not re.match(allowed, name))
        print(f"{archive}: {len(names)} names, {len(strangers)} without a prefix", *strangers[:20])
        failed |= bool(strangers) or not names
    return failed


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
