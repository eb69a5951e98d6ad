#!/usr/bin/python3
"""Flash, RAM and stack of the device library on a Cortex-M0+."""
from firmware import MODEM, make
from e2e import check, main, processes, run


def within(what, size, limit):
    check(size <= limit, f"{what}: {size}, at most {limit}")


def image(path, flash_max, ram_max):
    text, data, bss = map(int, run(["arm-none-eabi-size", path]).out.splitlines()[1].split()[:3])
    within("bytes of flash", text + data, flash_max)
    within("bytes of static RAM", data + bss, ram_max)
    symbols = run(["arm-none-eabi-nm", path]).out
    check("draft_" in symbols and "malloc" not in symbols and "sbrk" not in symbols, "no heap")


def the_library(running):
    directory = running.directory("size")
    image(make(directory, "library.elf"), 12000, 0)
    done = run([MODEM, make(directory, "stack.elf"), str(processes.free_port())])
    check(done.code == 0, f"commands and settings reach their callbacks {done.err}")
    state, stack, nested = map(int, done.out.split())
    within("bytes of struct draft_device", state, 640)
    within("bytes of stack", stack, 1200)
    within("bytes of stack if a callback publishes", nested, 1600)


def tls_with_ccm(running):
    image(make(running.directory("size"), "tls-ccm.elf"), 26000, 5000)


def tls_with_forward_secrecy(running):
    image(make(running.directory("size"), "tls-ecdhe.elf", "ecdhe"), 46000, 8000)


main(the_library, tls_with_ccm, tls_with_forward_secrecy)
