/* Reading ELF files (System V ABI, chapters 4 and 5): see binary.h. */
#include "binary.h"

#include <elf.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

struct file {
    struct dctl *d;
    const uint8_t *bytes;
    uint64_t size;
    Elf64_Ehdr header;
};

/* Copies entry `i` of a table that begins at `offset`. False if it lies outside the file. */
static bool read_entry(const struct file *f, uint64_t offset, uint64_t i, void *out, size_t size)
{
    if (offset > f->size || i >= (f->size - offset) / size) {
        return false;
    }
    memcpy(out, f->bytes + offset + i * size, size);
    return true;
}

/* Borrowed from the file. "" unless the text ends within it. */
static const char *text_at(const struct file *f, uint64_t offset)
{
    return offset < f->size && memchr(f->bytes + offset, '\0', (size_t)(f->size - offset)) != NULL
               ? (const char *)f->bytes + offset
               : "";
}

static const char *copy_text(const struct file *f, uint64_t offset)
{
    return chassis_arena_strdup(&f->d->arena, text_at(f, offset));
}

static bool read_segment(const struct file *f, unsigned i, Elf64_Phdr *out)
{
    return i < f->header.e_phnum && read_entry(f, f->header.e_phoff, i, out, sizeof *out);
}

static bool read_section(const struct file *f, unsigned i, Elf64_Shdr *out)
{
    return i < f->header.e_shnum && read_entry(f, f->header.e_shoff, i, out, sizeof *out);
}

/* Where an address of the loaded program is in the file. The file's size if it is nowhere. */
static uint64_t offset_of(const struct file *f, uint64_t address)
{
    Elf64_Phdr s;
    for (unsigned i = 0; read_segment(f, i, &s); i++) {
        if (s.p_type == PT_LOAD && address >= s.p_vaddr && address - s.p_vaddr < s.p_filesz) {
            return s.p_offset + (address - s.p_vaddr);
        }
    }
    return f->size;
}

static void read_dynamic(const struct file *f, uint64_t offset, struct release_elf *elf)
{
    Elf64_Dyn e;
    uint64_t strings = f->size;
    for (uint64_t i = 0; read_entry(f, offset, i, &e, sizeof e) && e.d_tag != DT_NULL; i++) {
        strings = e.d_tag == DT_STRTAB ? offset_of(f, e.d_un.d_ptr) : strings;
    }
    for (uint64_t i = 0; read_entry(f, offset, i, &e, sizeof e) && e.d_tag != DT_NULL; i++) {
        if (e.d_tag == DT_NEEDED) {
            host_words_add(f->d, &elf->needed, copy_text(f, strings + e.d_un.d_val));
        } else if (e.d_tag == DT_RUNPATH || (e.d_tag == DT_RPATH && elf->run_path == NULL)) {
            elf->inherits_run_path = e.d_tag == DT_RPATH;
            elf->run_path = copy_text(f, strings + e.d_un.d_val);
        }
    }
}

/* The pointer that is stored at an address. Some linkers write it only into its relocation. */
static uint64_t pointer_at(const struct file *f, uint64_t address)
{
    uint64_t value = 0;
    Elf64_Shdr s;
    Elf64_Rela r;
    read_entry(f, offset_of(f, address), 0, &value, sizeof value);
    for (unsigned i = 0; value == 0 && read_section(f, i, &s); i++) {
        uint64_t n = s.sh_type == SHT_RELA ? s.sh_size / sizeof r : 0;
        for (uint64_t k = 0; k < n && read_entry(f, s.sh_offset, k, &r, sizeof r); k++) {
            value = r.r_offset == address ? (uint64_t)r.r_addend : value;
        }
    }
    return value;
}

/* The linker keeps only the parts of the chassis that a program calls, so their names show what it
 * uses. Likewise only a server refers to the generated PREFIX_service_type, whose first member is
 * the service's name. */
static void note_symbol(const struct file *f, const char *name, const Elf64_Sym *symbol,
                        struct release_elf *elf)
{
    static const char suffix[] = "_service_type";
    size_t len = strlen(name);
    elf->uses_sql |= strcmp(name, "chassis_database") == 0;
    elf->uses_cache |= strcmp(name, "chassis_cache") == 0;
    elf->uses_broker |= strcmp(name, "chassis_with_broker") == 0;
    elf->uses_repository |= strcmp(name, "chassis_with_repository") == 0;
    elf->replicated |= strcmp(name, "chassis_runtime_with_cluster_service") == 0;
    if (ELF64_ST_TYPE(symbol->st_info) == STT_OBJECT && len >= sizeof suffix &&
        strcmp(name + len - strlen(suffix), suffix) == 0) {
        host_words_add(f->d, &elf->serves,
                       copy_text(f, offset_of(f, pointer_at(f, symbol->st_value))));
    }
}

static void read_symbols(const struct file *f, struct release_elf *elf)
{
    Elf64_Shdr table, names;
    Elf64_Sym symbol;
    for (unsigned i = 0; read_section(f, i, &table); i++) {
        bool full = table.sh_type == SHT_SYMTAB;
        if ((!full && table.sh_type != SHT_DYNSYM) || !read_section(f, table.sh_link, &names)) {
            continue;
        }
        elf->has_symbols |= full;
        for (uint64_t k = 0; k < table.sh_size / sizeof symbol &&
                             read_entry(f, table.sh_offset, k, &symbol, sizeof symbol);
             k++) {
            const char *name = text_at(f, names.sh_offset + symbol.st_name);
            if (symbol.st_shndx == SHN_UNDEF) {
                elf->uses_iconv |= strcmp(name, "iconv_open") == 0;
            } else if (full) {
                note_symbol(f, name, &symbol, elf);
            }
        }
    }
}

static bool read_file(struct file *f, struct release_elf *elf)
{
    const Elf64_Ehdr *h = &f->header;
    if (!read_entry(f, 0, 0, &f->header, sizeof f->header) ||
        memcmp(h->e_ident, ELFMAG, SELFMAG) != 0 || h->e_ident[EI_CLASS] != ELFCLASS64 ||
        h->e_ident[EI_DATA] != ELFDATA2LSB ||
        (h->e_machine != EM_X86_64 && h->e_machine != EM_AARCH64)) {
        return false;
    }
    elf->architecture = h->e_machine == EM_X86_64 ? "amd64" : "arm64";
    Elf64_Phdr segment;
    for (unsigned i = 0; read_segment(f, i, &segment); i++) {
        if (segment.p_offset > f->size || segment.p_filesz > f->size - segment.p_offset) {
            return false; /* cut off */
        }
        if (segment.p_type == PT_INTERP) {
            elf->interpreter = copy_text(f, segment.p_offset);
        } else if (segment.p_type == PT_DYNAMIC) {
            read_dynamic(f, segment.p_offset, elf);
        }
    }
    read_symbols(f, elf);
    return true;
}

int release_elf_read(struct dctl *d, const char *path, struct release_elf *ret_elf,
                     struct chassis_error *err)
{
    struct stat st;
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0) {
        return chassis_error_code(err, -errno, "read '%s'", path);
    }
    void *bytes = fstat(fd, &st) == 0 && S_ISREG(st.st_mode)
                      ? mmap(NULL, (size_t)st.st_size, PROT_READ, MAP_PRIVATE, fd, 0)
                      : MAP_FAILED;
    close(fd);
    struct release_elf elf = {0};
    bool good = false;
    if (bytes != MAP_FAILED) {
        good =
            read_file(&(struct file){.d = d, .bytes = bytes, .size = (uint64_t)st.st_size}, &elf);
        munmap(bytes, (size_t)st.st_size);
    }
    if (!good) {
        return chassis_error_set(err, CHASSIS_MALFORMED,
                                 "'%s' is no program or library for amd64 or arm64", path);
    }
    *ret_elf = elf;
    return 0;
}
