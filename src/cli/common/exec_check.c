/* SPDX-License-Identifier: MIT */
/* See exec_check.h.  A wrong EXEC_PROBLEM_CERTAIN would stop a program that works, so
 * whatever is not understood here counts as no flaw. */
#include "common/exec_check.h"

#include <elf.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "common/when.h"

#define BYTE_ORDER_MARK "\xef\xbb\xbf"

/* The first two are the kernel's limits for the line with #!. */
enum { HEAD_BYTES = 256, MOST_INTERPRETERS = 4, RECENT_S = 5 };

/* The start of a file. */
union head {
    char text[HEAD_BYTES + 1];
    Elf32_Ehdr elf32;
    Elf64_Ehdr elf64;
};

__attribute__((format(printf, 3, 4))) static void note(
    struct exec_check *f, enum exec_problem kind, const char *format, ...)
{
    va_list args;

    f->kind = kind;
    va_start(args, format);
    (void)vsnprintf(f->cause, sizeof(f->cause), format, args);
    va_end(args);
}

/* ---- finding the file -------------------------------------------------- */

static int is_forbidden(const char *file)
{
    return faccessat(AT_FDCWD, file, X_OK, AT_EACCESS) != 0 && errno == EACCES;
}

/* Searches `folders` as execvp does.  If no file of that name is executable, the result
 * is the first that exists, or else "". */
static void look_up(const char *name, const char *folders, char out[PATH_MAX])
{
    int has_slash = strchr(name, '/') != NULL;
    char file[PATH_MAX];
    struct stat info;

    (void)snprintf(out, PATH_MAX, "%s", has_slash ? name : "");
    for (const char *at = folders; !has_slash; at++) {
        int len = (int)strcspn(at, ":");

        (void)snprintf(file, sizeof(file), "%.*s/%s", len > 0 ? len : 1,
            len > 0 ? at : ".", name);
        if (stat(file, &info) == 0) {
            int is_usable = S_ISREG(info.st_mode) && !is_forbidden(file);

            if (is_usable || out[0] == '\0')
                memcpy(out, file, sizeof(file));
            if (is_usable)
                return;
        }
        at += len;
        if (*at == '\0')
            return;
    }
}

static void check_access(struct exec_check *f, const char *file)
{
    struct statvfs disk;
    struct stat info;

    if (stat(file, &info) != 0) {
        /* NOLINTNEXTLINE(concurrency-mt-unsafe): known numbers are safe */
        const char *text = strerror(errno);

        if (errno == ENOENT || errno == ENOTDIR)
            note(f, EXEC_PROBLEM_MISSING, "%s", text);
        else if (errno == EACCES)
            note(f, EXEC_PROBLEM_CERTAIN, "a folder on its path denies access");
        else if (errno == ELOOP || errno == ENAMETOOLONG)
            note(f, EXEC_PROBLEM_CERTAIN, "%s", text);
    } else if (!S_ISREG(info.st_mode)) {
        note(f, EXEC_PROBLEM_CERTAIN, "it is not a regular file");
    } else if (is_forbidden(file)) {
        note(f, EXEC_PROBLEM_CERTAIN, "%s",
            statvfs(file, &disk) == 0 && (disk.f_flag & ST_NOEXEC) != 0
                ? "its file system is mounted with noexec"
            : (info.st_mode & (S_IXUSR | S_IXGRP | S_IXOTH)) != 0
                ? "it is not executable for the relay's user"
                : "it is not executable (chmod +x)");
    }
}

/* Returns the open file, or -1.  *len_out is the number of bytes in *out. */
static int read_head(const char *file, union head *out, size_t *len_out)
{
    int fd = open(file, O_RDONLY | O_CLOEXEC | O_NONBLOCK);

    memset(out, 0, sizeof(*out));
    ssize_t len = fd < 0 ? 0 : read(fd, out->text, HEAD_BYTES);
    *len_out = len > 0 ? (size_t)len : 0;
    return fd;
}

/* ---- compiled programs ------------------------------------------------- */

/* A processor with 64 bits may run the programs of its predecessor. */
static unsigned family_of(const union head *h)
{
    unsigned machine = h->elf32.e_machine;

    return machine == EM_386   ? EM_X86_64
           : machine == EM_ARM ? EM_AARCH64
           : machine == EM_PPC ? EM_PPC64
                               : machine;
}

/* The shell shows which processor the system is for. */
static int is_foreign(const union head *h)
{
    union head own;
    size_t len;
    int fd = read_head("/bin/sh", &own, &len);

    if (fd >= 0)
        (void)close(fd);
    return len > 0 && family_of(h) != family_of(&own);
}

/* Returns the offset of the loader's name in the file, or 0 if there is none. */
static off_t find_loader(int fd, const union head *h)
{
    int is_64 = h->text[EI_CLASS] == ELFCLASS64;
    off_t table = (off_t)(is_64 ? h->elf64.e_phoff : h->elf32.e_phoff);
    int count = is_64 ? h->elf64.e_phnum : h->elf32.e_phnum;
    union {
        Elf32_Phdr elf32;
        Elf64_Phdr elf64;
    } entry;
    size_t size = is_64 ? sizeof(entry.elf64) : sizeof(entry.elf32);

    if (lseek(fd, table, SEEK_SET) < 0)
        return 0;
    while (count-- > 0 && read(fd, &entry, size) == (ssize_t)size)
        if (entry.elf32.p_type == PT_INTERP)
            return (off_t)(is_64 ? entry.elf64.p_offset : entry.elf32.p_offset);
    return 0;
}

static void check_binary(struct exec_check *f, int fd, const union head *h)
{
    char loader[HEAD_BYTES + 1] = "";

    if (memcmp(h->text, ELFMAG, SELFMAG) != 0) {
        note(f, EXEC_PROBLEM_LIKELY, "it is neither a script nor a program");
        return;
    }
    if (is_foreign(h)) {
        note(f, EXEC_PROBLEM_LIKELY, "it was built for another processor");
        return;
    }
    off_t at = find_loader(fd, h);
    if (at > 0 && pread(fd, loader, HEAD_BYTES, at) > 0 &&
        access(loader, F_OK) != 0 && errno == ENOENT)
        note(f, EXEC_PROBLEM_INCOMPLETE,
            "its loader %s is not installed, as if it was built for another "
            "system",
            loader);
}

/* ---- scripts ----------------------------------------------------------- */

static int is_env(const char *file)
{
    const char *slash = strrchr(file, '/');

    return strcmp(slash != NULL ? slash + 1 : file, "env") == 0;
}

/* Splits the line after #! as the kernel does.  Returns the interpreter, and sets
 * *argument_out to the rest of the line. */
static char *split(char *line, char **argument_out)
{
    char *name = line + strspn(line, " \t");
    char *end = name + strlen(name);

    while (end > name && (end[-1] == ' ' || end[-1] == '\t'))
        *--end = '\0';
    end = name + strcspn(name, " \t");
    *argument_out = end + strspn(end, " \t");
    *end = '\0';
    return name;
}

/* Returns the program that `env` runs for this argument, or NULL if that is unclear. */
static char *program_of_env(char *argument)
{
    if (strncmp(argument, "-S", 2) == 0) {
        argument += 2 + strspn(argument + 2, " \t");
        argument[strcspn(argument, " \t\r")] = '\0';
    }
    return strchr("-", argument[0]) != NULL || strpbrk(argument, "=$'\"\\")
               ? NULL
               : argument;
}

static int check_file(
    struct exec_check *f, const char *file, const char *folders, int depth);

/* NOLINTNEXTLINE(misc-no-recursion): MOST_INTERPRETERS bounds it */
static void check_interpreter(
    struct exec_check *f, char *line, const char *folders, int depth)
{
    char file[PATH_MAX];
    char cause[sizeof(f->cause)];
    char *argument;
    const char *name = split(line, &argument);
    const char *inner = is_env(name) ? program_of_env(argument) : NULL;
    /* Only Perl and Ruby ignore a carriage return after their options. */
    int has_bad_option = strchr(argument, '\r') != NULL && !is_env(name) &&
                         !strstr(name, "perl") && !strstr(name, "ruby");

    if (name[0] == '\0')
        return;
    (void)check_file(f, name, folders, depth + 1);
    if (f->kind == EXEC_PROBLEM_NONE && inner != NULL) {
        name = inner;
        look_up(name, folders, file);
        (void)check_file(f, file, folders, depth + 1);
    }
    memcpy(cause, f->cause, sizeof(cause));
    if (has_bad_option ||
        (f->kind == EXEC_PROBLEM_MISSING && strchr(name, '\r')))
        note(f, EXEC_PROBLEM_CERTAIN, "it has Windows line endings (CRLF)");
    else if (f->kind == EXEC_PROBLEM_MISSING)
        note(f, EXEC_PROBLEM_INCOMPLETE, "its interpreter %s is not installed",
            name);
    else if (f->kind != EXEC_PROBLEM_NONE)
        note(f, f->kind, "its interpreter %s: %s", name, cause);
}

/* The kernel does not see the #! behind the mark, so a shell gets the script.  That
 * works only for a shell script. */
static void check_marked(struct exec_check *f, char *line)
{
    char *argument;
    const char *name = split(line, &argument);

    if (is_env(name))
        name = argument;
    if (strstr(name, "sh") == NULL && strstr(argument, "sh") == NULL)
        note(f, EXEC_PROBLEM_CERTAIN,
            "it has a byte order mark (BOM) before #!");
}

/* Returns 1 if the file is binary.  Like a shell, this judges by the first line. */
/* NOLINTNEXTLINE(misc-no-recursion): MOST_INTERPRETERS bounds it */
static int check_file(
    struct exec_check *f, const char *file, const char *folders, int depth)
{
    union head h;
    size_t len;

    check_access(f, file);
    int fd = f->kind == EXEC_PROBLEM_NONE ? read_head(file, &h, &len) : -1;
    if (fd < 0)
        return 0;
    size_t line_len = strcspn(h.text, "\n");
    int is_binary = line_len < len && h.text[line_len] == '\0';

    if (is_binary && strncmp(h.text, "#!", 2) != 0)
        check_binary(f, fd, &h);
    (void)close(fd);
    if (is_binary || line_len == HEAD_BYTES || depth == MOST_INTERPRETERS)
        return is_binary;
    h.text[line_len] = '\0';
    if (strncmp(h.text, "#!", 2) == 0)
        check_interpreter(f, h.text + 2, folders, depth);
    else if (strstr(h.text, BYTE_ORDER_MARK "#!") == h.text)
        check_marked(f, h.text + strlen(BYTE_ORDER_MARK "#!"));
    return 0;
}

/* ---- the interface ----------------------------------------------------- */

static void check_program(
    struct exec_check *f, const char *name, const char *folders)
{
    f->name = name;
    look_up(name, folders, f->file);
    f->is_binary = check_file(f, f->file, folders, 0);
}

void exec_check_program(char *const *argv, struct exec_check *out)
{
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): no thread adds a variable */
    const char *folders = getenv("PATH");

    if (folders == NULL)
        folders = "/bin:/usr/bin:/usr/local/bin";
    *out = (struct exec_check){0};
    check_program(out, argv[0], folders);
    if (out->kind != EXEC_PROBLEM_NONE || !is_env(argv[0]))
        return;
    for (argv++; *argv != NULL && **argv != '-'; argv++) {
        if (strncmp(*argv, "PATH=", strlen("PATH=")) == 0)
            folders = *argv + strlen("PATH=");
        if (strchr(*argv, '=') == NULL) {
            check_program(out, *argv, folders);
            return;
        }
    }
}

/* The kernel grants a read lease only while nobody writes.  A writer that comes during
 * the lease causes a signal, so one is chosen that is ignored by default. */
int exec_is_being_written(const struct exec_check *f)
{
    struct stat info;

    if (stat(f->file, &info) != 0 || !S_ISREG(info.st_mode))
        return 0;
    int fd = open(f->file, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    int err = fd < 0 || fcntl(fd, F_SETSIG, SIGURG) != 0 ||
                      fcntl(fd, F_SETLEASE, F_RDLCK) != 0
                  ? errno
                  : 0;

    /* A child that another thread has just forked would keep the lease alive. */
    if (err == 0)
        (void)fcntl(fd, F_SETLEASE, F_UNLCK);
    if (fd >= 0)
        (void)close(fd);
    if (err == 0 || err == EAGAIN)
        return err == EAGAIN;
    return llabs(when_wall_ms() / 1000 - info.st_mtime) <= RECENT_S;
}
