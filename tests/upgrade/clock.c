/* Preloaded into a process, this library sets its wall clock back by CLOCK_BEHIND_SECONDS.
 * Fixtures are made and opened at a fixed date, so their certificates, tokens and history never
 * expire. The monotonic clocks stay as they are. */

#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *now) {
    int result = (int)syscall(SYS_clock_gettime, clock, now);
    if (result == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) {
        const char *behind = getenv("CLOCK_BEHIND_SECONDS");
        now->tv_sec -= behind ? atoll(behind) : 0;
    }
    return result;
}
