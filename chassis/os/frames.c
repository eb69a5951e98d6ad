#include "os/frames.h"

#include <dlfcn.h>
#include <link.h>
#include <string.h>
#include <sys/param.h>
#include <unwind.h>

#include "base/hex.h"

static const struct link_map *file_at(void *address)
{
#if __GLIBC_PREREQ(2, 35)
    struct dl_find_object found;
    return _dl_find_object(address, &found) == 0 ? found.dlfo_link_map : NULL;
#else /* This takes the loader's lock, so a crash during dlopen may get no record. */
    void *map = NULL;
    return dladdr1(address, &(Dl_info){0}, &map, RTLD_DL_LINKMAP) != 0 ? map : NULL;
#endif
}

static struct os_frame frame_at(uintptr_t address)
{
    const struct link_map *file = file_at((void *)address);
    if (file == NULL) { /* the address is left out, because it may be data of a request */
        return (struct os_frame){"?", 0};
    }
    const char *slash = strrchr(file->l_name, '/');
    return (struct os_frame){slash != NULL ? slash + 1 : file->l_name, address - file->l_addr};
}

static _Unwind_Reason_Code add_frame(struct _Unwind_Context *context, void *data)
{
    struct os_frames *frames = data;
    int interrupted = 0;
    uintptr_t address = _Unwind_GetIPInfo(context, &interrupted);
    if (interrupted && !frames->past_handler) {
        frames->past_handler = true;
        frames->n = 0;
    }
    if (address == 0 || frames->n == OS_FRAMES_MAX) {
        return _URC_END_OF_STACK;
    }
    /* A return address may belong to the next line. */
    frames->items[frames->n] = frame_at(interrupted ? address : address - 1);
    frames->n++;
    return _URC_NO_REASON;
}

/* A call through a bad pointer stops where there is no code to unwind. This goes back to the call. */
static void undo_bad_call(mcontext_t *registers, uintptr_t fault)
{
#if defined(__x86_64__)
    if ((uintptr_t)registers->gregs[REG_RIP] == fault) {
        registers->gregs[REG_RIP] = *(const greg_t *)registers->gregs[REG_RSP] - 1;
        registers->gregs[REG_RSP] += (greg_t)sizeof(greg_t);
    }
#elif defined(__aarch64__)
    if (registers->pc == fault) {
        registers->pc = registers->regs[30] - 4;
    }
#endif
}

void os_frames_take_in_signal(struct os_frames *frames, const siginfo_t *info, ucontext_t *context)
{
    if (info->si_signo == SIGSEGV) {
        undo_bad_call(&context->uc_mcontext, (uintptr_t)info->si_addr);
    }
    _Unwind_Backtrace(add_frame, frames);
}

__attribute__((noinline)) void os_frames_take(struct os_frames *ret_frames)
{
    struct os_frames all = {0};
    _Unwind_Backtrace(add_frame, &all);
    ret_frames->n = 0;
    for (unsigned i = 2; i < all.n; i++) {
        ret_frames->items[ret_frames->n++] = all.items[i];
    }
}

/* The segment's alignment is no guide: mold puts notes that are padded to 4 bytes into one of 8. */
static void read_notes(const char *notes, size_t len, char *ret_text)
{
    for (size_t at = 0; at + sizeof(ElfW(Nhdr)) <= len;) {
        ElfW(Nhdr) note;
        memcpy(&note, notes + at, sizeof note);
        size_t name = at + sizeof note, value = roundup(name + note.n_namesz, 4);
        at = roundup(value + note.n_descsz, 4);
        if (at <= len && note.n_type == NT_GNU_BUILD_ID && note.n_namesz == sizeof "GNU" &&
            strcmp(notes + name, "GNU") == 0 && note.n_descsz <= OS_BUILD_ID_MAX) {
            hex_encode(notes + value, note.n_descsz, ret_text);
        }
    }
}

static int read_program(struct dl_phdr_info *file, size_t size, void *ret_text)
{
    for (size_t i = 0; i < file->dlpi_phnum; i++) {
        const ElfW(Phdr) *segment = &file->dlpi_phdr[i];
        if (segment->p_type == PT_NOTE) {
            read_notes((const char *)(file->dlpi_addr + segment->p_vaddr), segment->p_memsz,
                       ret_text);
        }
    }
    return 1; /* the program is the first file */
}

void os_read_build_id(char ret_text[2 * OS_BUILD_ID_MAX + 1])
{
    ret_text[0] = '\0';
    dl_iterate_phdr(read_program, ret_text);
}
