#!/usr/bin/python3
"""--verify finds the damaged key files that would stop the start, or change a key."""
import json
import os
import shutil
from pathlib import Path

import lib  # noqa: F401
from e2e import check, main, processes, run, wait_for
from growing import Members
from small_disk import skip_without_root

FILES = {"blueprint": ["node.key"], "catalyst": ["devices.secret"], "draco": ["keys/0.pem", "keys/0.secret"],
         "drasi": []}


def verify(node, *flags):
    return run([f"{processes.BIN}/{node.program}", "--verify", *node.argv()[1:], *flags])


def expect_damage(node, file, content):
    sound = file.read_bytes()
    file.write_bytes(content)
    done = verify(node)
    check(done.code == 1 and f"'{file}'" in done.out and "sound: " not in done.out, done.out)
    check(file.read_bytes() == content, "it is left as it is")
    file.write_bytes(sound)


def has_key_problem(node):
    return "key_files" in json.loads(processes.http(node.url("/readyz"))[2]).get("problems", {})


def change_digit(text):
    at = text.index(b"1", len(text) // 2) if len(text) > 1000 else 40  # in a PEM, far from the public key
    return text[:at] + (b"2" if text[at:at + 1] != b"2" else b"3") + text[at + 1:]


def each_key_file_is_read(running):
    for program, names in FILES.items():
        flags = ["--catalyst.replicated", f"--catalyst.devices.port={processes.free_port()}"]
        node = running.service(program, flags * (program == "catalyst"))
        files = [Path(node.data, name) for name in ("cluster-secret", *names)]
        wait_for("the files", lambda files=files: all(file.exists() for file in files))
        node.stop()
        done = verify(node)
        check(done.code == 0 and done.out.startswith("sound: "), f"{program}: {done.out}")
        for file in files:
            expect_damage(node, file, file.read_bytes()[:40])
            expect_damage(node, file, change_digit(file.read_bytes()))
        files[0].unlink()
        done = verify(node)
        check(done.code == 0 and "not checked" in done.out, f"a copy without the secret: {done.out}")
        for file in files[1:]:
            file.unlink()
        done = verify(node)
        check(program not in ("catalyst", "draco") or (done.code == 1 and "vanished" in done.out), done.out)
        start = run([f"{processes.BIN}/{program}", *node.argv()[1:]])
        check(start.code != 0 and str(files[0]) in start.err, "the start names the missing secret")
        check(not any(file.exists() for file in files), "none is made")


def a_changed_key_stays_damaged_until_that_is_accepted(running):
    for program, name, flags in (("draco", "keys/0.secret", []),
                                 ("catalyst", "devices.secret",
                                  [f"--catalyst.devices.port={processes.free_port()}"])):
        node = running.service(program, flags)
        file = Path(node.data, name)
        digests = Path(node.data, "key-digests")
        wait_for("the digests", digests.exists)
        node.stop()
        check("a key file has changed" not in node.output(), "a first start logs no change")
        sound = file.read_bytes()
        file.write_bytes(change_digit(sound))
        node.start()
        wait_for("the warning", lambda node=node: "a key file has changed" in node.output())
        wait_for("the check", lambda node=node: has_key_problem(node))
        node.stop()
        check(verify(node).code == 1, f"a start does not make {name} sound")
        file.write_bytes(sound)
        check(verify(node).code == 0, "the good copy does")
        file.write_bytes(change_digit(sound))
        digests.unlink()
        check(verify(node).code == 0, "and so does the removal of the digests")


def the_keys_are_sought_where_the_configuration_says(running):
    folder = Path(running.directory("keys"))
    node = running.service("draco", [f"--draco.keys={folder}/old"])
    wait_for("the digests", Path(node.data, "key-digests").exists)
    for ending in "pem", "secret":
        shutil.copy(folder / f"old/0.{ending}", folder / f".new.{ending}")
        (folder / f".new.{ending}").rename(folder / f"old/1.{ending}")
    wait_for("the new key", lambda: b"keys/1.secret" in Path(node.data, "key-digests").read_bytes())
    for ending in "secret", "pem":
        (folder / f"old/0.{ending}").unlink()
    wait_for("the end of the old one", lambda: "a key is gone" in node.output())
    node.stop()
    (folder / "old").rename(folder / "new")
    check("not checked" in verify(node).out, "they may be on another machine")
    moved = f"--draco.keys={folder}/new"
    done = verify(node, moved)
    check(done.code == 0 and done.err == "", f"a rotation and a move are no damage: {done.out}{done.err}")
    file = folder / "new/1.secret"
    file.write_bytes(change_digit(file.read_bytes()))
    check(verify(node, moved).code == 1, "a changed digit is")
    file.unlink()
    os.mkfifo(file)
    check("not checked" in verify(node, moved).out, "a FIFO does not hold it up")


def a_new_member_gets_no_damaged_key(running):
    members = Members(running, "draco")
    first = members.begin()
    wait_for("the digests", Path(first.data, "key-digests").exists)
    file, second = Path(first.data, "keys/0.secret"), members.make("second")
    sound, invitation = file.read_bytes(), members.invite(second)
    file.write_bytes(change_digit(sound))
    done = members.join(second, invitation)
    check(done.code == 0 and "keys/0.secret: a key file is not copied" in done.err, done.err)
    check(not list(Path(second.data).glob("keys/*")), "nor is the other half of the key")
    shutil.copytree(file.parent, Path(second.data, "keys"), dirs_exist_ok=True)
    check("0.secret' has changed" in verify(second).out, "it has the digest of the sound key")
    Path(second.data, "keys/0.secret").write_bytes(sound)
    check("has changed" not in verify(second).out, "which it accepts")


def a_new_member_of_catalyst_makes_up_no_secret(running):
    secret = Path(running.directory("secret"), "devices.secret")
    secret.write_text("5a" * 32 + "\n", "ascii")
    secret.chmod(0o600)
    members = Members(running, "catalyst", lambda name: ["--catalyst.replicated"])
    first, second = members.begin(), members.make("second")
    first.stop()
    Path(first.data, "key-digests").unlink(missing_ok=True)
    shutil.copy(secret, first.data)
    first.start()
    Path(first.data, secret.name).unlink()
    done = members.join(second, members.invite(second))
    check(done.code == 0 and "devices.secret: a key file is not copied" in done.err, done.err)
    start = run(second.argv(), cwd=second.directory)
    check(start.code == 2 and "devices.secret' is missing" in start.out + start.err, start.out + start.err)
    shutil.copy(secret, second.data)
    second.start()


def the_loss_of_the_newest_key_is_no_rotation(running):
    node = running.service("draco")
    keys = Path(node.data, "keys")

    def add_key(name):
        for ending in "pem", "secret":
            Path(shutil.copy(keys / f"0.{ending}", keys / ".new")).rename(keys / f"{name}.{ending}")
        wait_for(name, lambda: f"keys/{name}.secret".encode() in Path(node.data, "key-digests").read_bytes())
    wait_for("the digests", Path(node.data, "key-digests").exists)
    add_key("a")
    add_key("a-1")
    node.stop()
    (keys / "a-1.pem").unlink()
    check("or remove a-1.secret too" in run(node.argv()).err, "half a key stops the start, with advice")
    (keys / "a-1.secret").unlink()
    for _ in range(2):
        node.start()
        wait_for("the check", lambda: has_key_problem(node))
        node.stop()
        check("a-1.secret' has vanished" in verify(node).out, "a start does not forget it")
    node.start()
    wait_for("the check", lambda: has_key_problem(node))
    add_key("b")
    wait_for("the end of the problem by a rotation", lambda: not has_key_problem(node))


def stored_digests_are_read(running):
    node = running.service("catalyst")
    node.stop()
    for file in Path(__file__).resolve().parents[2].glob("compat/b4674a9/key_digests/*"):
        Path(shutil.copy(file, node.data)).chmod(0o600)
    done = verify(node)
    check(done.code == 0 and done.err == "", f"the stored secret is sound {done.err}")
    secret = Path(node.data, "devices.secret")
    expect_damage(node, secret, change_digit(secret.read_bytes()))


def a_disk_that_cannot_be_written_is_not_called_damaged(running):
    skip_without_root()
    node = running.service("blueprint")
    node.stop()
    done = run(["unshare", "--mount", "sh", "-c",
                'mount --bind -o ro "$0" "$0" && exec "$@"', node.data,
                f"{processes.BIN}/blueprint", "--verify", *node.argv()[1:]])
    check(done.code == 1 and "cannot check" in done.err and "damaged" not in done.out, done.out + done.err)


main(each_key_file_is_read, a_changed_key_stays_damaged_until_that_is_accepted,
     the_keys_are_sought_where_the_configuration_says, a_new_member_gets_no_damaged_key,
     a_new_member_of_catalyst_makes_up_no_secret, the_loss_of_the_newest_key_is_no_rotation,
     stored_digests_are_read, a_disk_that_cannot_be_written_is_not_called_damaged)
