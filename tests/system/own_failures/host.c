/* Preloaded into a server, this library gives its host the failures that the file FAILURES names.
 * The test changes that file while the server runs. */

#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

/* The fields of `Host` in day.py. */
struct failures {
    int64_t clock_seconds;
    int64_t disk_hangs;
    int64_t unreachable_port;
    /* Connections to these ports go to the port that is 1000 higher. */
    int64_t detour_from;
    int64_t detour_to;
};

static const struct failures none;
static const volatile struct failures *failures = &none;

__attribute__((constructor)) static void open_failures(void) {
    int file = open(getenv("FAILURES"), O_RDONLY | O_CLOEXEC);
    void *mapped = mmap(NULL, sizeof none, PROT_READ, MAP_SHARED, file, 0);
    if (mapped == MAP_FAILED) {
        abort();
    }
    failures = mapped;
}

int clock_gettime(clockid_t clock, struct timespec *now) {
    int result = (int)syscall(SYS_clock_gettime, clock, now);
    if (result == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) {
        now->tv_sec += failures->clock_seconds;
    }
    return result;
}

int fdatasync(int file) {
    while (failures->disk_hangs) {
        sleep(1);
    }
    return (int)syscall(SYS_fdatasync, file);
}

int connect(int socket, const struct sockaddr *address, socklen_t length) {
    if (address->sa_family != AF_INET) {
        return (int)syscall(SYS_connect, socket, address, length);
    }
    struct sockaddr_in to = *(const struct sockaddr_in *)address;
    int port = ntohs(to.sin_port);
    if (port == failures->unreachable_port) {
        errno = EHOSTUNREACH;
        return -1;
    }
    if (port >= failures->detour_from && port < failures->detour_to) {
        to.sin_port = htons(port + 1000);
    }
    return (int)syscall(SYS_connect, socket, &to, sizeof to);
}
