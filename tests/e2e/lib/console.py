"""Runs the console blocks of a page, and compares what the commands print with what the page shows."""
import os
import re
from pathlib import Path

from e2e import check, processes, run

END = "-- end of command --"


def read_page(page):
    """The text of a page, or with "PAGE#TITLE" that of its section "## TITLE"."""
    path, _, title = page.partition("#")
    text = Path(processes.SOURCE, path).read_text(encoding="utf-8")
    return text.split(f"\n## {title}\n")[1].split("\n## ")[0] if title else text


def steps(page):
    """(command, output) of all console blocks. A backslash continues a command on the next line."""
    text = read_page(page)
    for block in re.findall(r"^```console\n(.*?)^```", text, re.S | re.M):
        for step in re.split(r"^\$ ", block.replace("\\\n", ""), flags=re.M)[1:]:
            yield step.partition("\n")[::2]


def follow(page, env, varying, addresses=None):
    """`varying` matches what differs between runs. `addresses` maps the page's to the test's."""
    shown = list(steps(page))
    script = "exec 2>&1\n" + "".join(f"{command}\necho '{END}'\n" for command, _ in shown)
    for written, actual in (addresses or {}).items():
        script = script.replace(written, actual)
    env = {"PATH": f"{processes.BIN}:{os.environ['PATH']}", **env}
    printed = run(["bash", "-c", script], env=env, seconds=200).out.split(END)[:-1]
    check(shown and len(printed) == len(shown), f"{page} has {len(shown)} commands")
    for (command, expected), output in zip(shown, printed):
        same = re.sub(varying, "N", output).split() == re.sub(varying, "N", expected).split()
        check(same, command if same else f"{command} prints:\n{output}")


def check_excerpts(page, *folders):
    """The page's code is in the files of these folders, apart from white space. "…" leaves out lines."""
    sources = "".join(word for folder in folders for path in Path(processes.SOURCE, folder).rglob("*.*")
                      for word in path.read_text(encoding="utf-8").split())
    text = read_page(page)
    parts = [part for block in re.findall(r"^```(?:c|cpp|cmake|proto|sql)\n(.*?)^```", text, re.S | re.M)
             for part in block.split("…\n")]
    missing = [part for part in parts if "".join(part.split()) not in sources]
    check(parts and not missing, f"{page}: the excerpts are in the sources {missing or ''}")
