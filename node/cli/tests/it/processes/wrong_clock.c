// For LD_PRELOAD: adds OFFSET_SECONDS to the wall clock of a process while the file WRONG_WHILE exists.
#include <errno.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = syscall(SYS_clock_gettime, clock, time);
    int error = errno;
    if (clock == CLOCK_REALTIME && access(WRONG_WHILE, F_OK) == 0) time->tv_sec += OFFSET_SECONDS;
    errno = error;
    return result;
}
