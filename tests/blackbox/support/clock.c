/* As LD_PRELOAD: the wall clock of one process is AHEAD seconds ahead, its other clocks are right. Where KEPT is 1, the kernel says that
 * a time service keeps the clock right; otherwise no time service is heard. While the file CORRECTED exists, the clock is right and kept. */
#define _GNU_SOURCE
#include <errno.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timex.h>
#include <time.h>
#include <unistd.h>

static int is_corrected(void)
{
    int saved = errno, exists = access(CORRECTED, F_OK) == 0;
    errno = saved;
    return exists;
}

int clock_gettime(clockid_t clock, struct timespec *now)
{
    int result = syscall(SYS_clock_gettime, clock, now);
    if (result == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE) && !is_corrected())
        now->tv_sec += AHEAD;
    return result;
}

int gettimeofday(struct timeval *restrict now, void *restrict zone)
{
    struct timespec precise;
    (void)zone;
    clock_gettime(CLOCK_REALTIME, &precise);
    now->tv_sec = precise.tv_sec;
    now->tv_usec = precise.tv_nsec / 1000;
    return 0;
}

time_t time(time_t *now)
{
    struct timespec precise;
    clock_gettime(CLOCK_REALTIME, &precise);
    if (now)
        *now = precise.tv_sec;
    return precise.tv_sec;
}

int adjtimex(struct timex *clock)
{
    if (!KEPT && !is_corrected()) {
        errno = EPERM;
        return -1;
    }
    *clock = (struct timex){0};
    gettimeofday(&clock->time, NULL);
    return TIME_OK;
}
