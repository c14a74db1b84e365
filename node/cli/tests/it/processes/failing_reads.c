// For LD_PRELOAD: while the file FAILING_PLAN exists, reads fail. It contains the end of the affected files' names, an
// error number, and how many reads of the process fail.
#define _GNU_SOURCE
#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static atomic_long failures;

// Returns the error number for a read of this file, or 0.
static int planned_error(int file) {
    FILE *plan = fopen(getenv("FAILING_PLAN"), "r");
    if (plan == nullptr) return 0;
    char suffix[64];
    int error;
    long failures_max;
    int fields = fscanf(plan, "%63s %d %ld", suffix, &error, &failures_max);
    fclose(plan);
    if (fields != 3) return 0;

    char link[64];
    char path[4096];
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    ssize_t start = readlink(link, path, sizeof path) - (ssize_t)strlen(suffix);
    bool is_affected = start >= 0 && memcmp(path + start, suffix, strlen(suffix)) == 0;
    return is_affected && failures++ < failures_max ? error : 0;
}

ssize_t pread(int file, void *buffer, size_t bytes, off_t offset) {
    int error = planned_error(file);
    if (error == 0) return syscall(SYS_pread64, file, buffer, bytes, offset);
    errno = error;
    return -1;
}

ssize_t pread64(int file, void *buffer, size_t bytes, off64_t offset) { return pread(file, buffer, bytes, offset); }
