/* QEMU loads .data where it belongs, so nothing has to copy it. */
MEMORY {
    FLASH (rx) : ORIGIN = 0, LENGTH = 4M
    RAM (rw) : ORIGIN = 0x20000000, LENGTH = 4M
}
SECTIONS {
    .text : { KEEP(*(.vectors)) *(.text*) *(.rodata*) } > FLASH
    .init : { KEEP(*(.init)) } > FLASH
    .fini : { KEEP(*(.fini)) } > FLASH
    .ARM.exidx : { *(.ARM.exidx*) } > FLASH
    .data : { *(.data*) } > RAM
    .bss : { __bss_start__ = .; *(.bss*) . = ALIGN(8); __bss_end__ = .; } > RAM
    end = .;
    __end__ = .;
}
