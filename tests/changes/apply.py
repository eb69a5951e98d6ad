#!/usr/bin/env python3
"""apply.py [OUT]: a copy of the sources with all samples. Fails if one touches too many files."""
import pathlib
import re
import runpy
import shutil
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent.parent
FILES_MAX = {"field": 5, "replicated-rpc": 4, "catalyst-rpc": 3, "fuse-rpc": 3, "key": 1,
             "dctl-verb": 1, "catalyst-start": 3}


def apply(out: pathlib.Path) -> None:
    shutil.copytree(ROOT, out, copy_function=shutil.copy,
                    ignore=shutil.ignore_patterns("build", ".*", "tests"))
    add_field = runpy.run_path(str(ROOT / "tests/next/add_field.py"))
    add_field["main"](ROOT, out)
    for patch in sorted(HERE.glob("*.patch")):
        files = set(re.findall(r"^\+\+\+ b/(\S+)", patch.read_text(encoding="utf-8"), re.M))
        if patch.stem == "field":
            files.update(add_field["EDITS"])
        print(f"{patch.stem}: {len(files)}", *sorted(files), sep="\n    ", flush=True)
        if len(files) > FILES_MAX[patch.stem]:
            sys.exit(f"{patch} may touch at most {FILES_MAX[patch.stem]} files")
        if subprocess.call(["patch", "-sfp1", "--fuzz=1", "-d", out, "-i", patch]) != 0:
            sys.exit(f"{patch} no longer applies: adapt it, then run ./dev test --changes")


with tempfile.TemporaryDirectory() as scratch:
    apply(pathlib.Path(sys.argv[1] if sys.argv[1:] else f"{scratch}/source"))
