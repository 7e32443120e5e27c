/* Preloaded into a process, this library sets its wall clock back by CLOCK_BEHIND_SECONDS.
 * Fixtures are made and opened at a fixed date, so their certificates, tokens and history never
 * expire. The monotonic clocks stay as they are.
 *
 * To step the clock of a running process, let CLOCK_BEHIND_LINK name a symbolic link whose target
 * is the number. */

#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *now) {
    int result = (int)syscall(SYS_clock_gettime, clock, now);
    if (result == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) {
        const char *behind = getenv("CLOCK_BEHIND_SECONDS");
        const char *link = getenv("CLOCK_BEHIND_LINK");
        char number[24] = {0};
        if (link && readlink(link, number, sizeof number - 1) > 0) {
            behind = number;
        }
        now->tv_sec -= behind ? atoll(behind) : 0;
    }
    return result;
}
