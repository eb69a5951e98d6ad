#!/usr/bin/python3
"""names.py NM BUILD: each global name in the archives that users link has a prefix of Draft's.

The linker lets a program's own name replace that of an archive, without a word.
So the chassis also uses no message by its public name, except for the well-known types."""
import re
import subprocess
import sys

MESSAGES = r"(core|draft|google)__"
# ASan reads its options from a function, and marks each variable. The kit wraps functions of libc.
TOOLS = r"__asan_default_options$|__odr_asan[._]|__wrap_|__x86\.get_pc_thunk|DW\.ref\."
WELL_KNOWN = (r"google__protobuf__(any|duration|empty|field_mask|struct|timestamp"
              r"|(list_|null_|bool_|bytes_|double_|float_|u?int32_|u?int64_|string_)?value)__")
ALLOWED = {
    "libchassis.a": rf"chassis_|{MESSAGES}|{TOOLS}",
    "libchassis_test.a": rf"chassis_|__cyg_profile_func_|{TOOLS}",  # the hooks of -finstrument-functions
    "libraft.a": rf"raft_|{TOOLS}",
    "libplatform.a": rf"chassis_|{MESSAGES}|{TOOLS}",
}


def list_names(nm: str, archive: str) -> set[str]:
    lines = subprocess.run([nm, "--defined-only", "--extern-only", archive], capture_output=True, text=True,
                           check=True).stdout.splitlines()
    return {words[2] for words in map(str.split, lines) if len(words) == 3}


def list_public_uses(nm: str, archive: str) -> list[str]:
    lines = subprocess.run([nm, "--undefined-only", "--print-file-name", archive], capture_output=True,
                           text=True, check=True).stdout.splitlines()
    names = {line.split()[-1] for line in lines if ".pb-c.c.o:" not in line}
    return sorted(name for name in names if re.match(MESSAGES, name) and not re.match(WELL_KNOWN, name))


def main(nm: str, build: str) -> int:
    failed = 0
    for archive, allowed in ALLOWED.items():
        names = list_names(nm, f"{build}/{archive}")
        strangers = sorted(name for name in names if not re.match(allowed, name))
        print(f"{archive}: {len(names)} names, {len(strangers)} without a prefix", *strangers[:20])
        failed |= bool(strangers) or not names
    for archive in "libchassis.a", "libchassis_test.a":
        used = list_public_uses(nm, f"{build}/{archive}")
        print(f"{archive}: uses {len(used)} names that a program may replace", *used[:20])
        failed |= bool(used)
    return failed


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
