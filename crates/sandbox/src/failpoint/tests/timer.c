/* A program for the tests of tracers. It syncs a file while a timer fires, whose handler lacks SA_RESTART. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <sys/time.h>
#include <unistd.h>

static void on_signal(int number) {}

int main(void) {
    struct sigaction action = {.sa_handler = on_signal};
    struct itimerval every = {{0, 1000}, {0, 1000}};
    int file = open("n1/log", O_RDWR | O_CREAT, 0600);
    sigaction(SIGALRM, &action, 0);
    setitimer(ITIMER_REAL, &every, 0);

    /* The sync of /dev/null fails at once, so the signal mostly comes while the call waits for the harness. */
    for (int round = 0; round < 5000; round++) {
        if (fsync(round % 100 ? 0 : file) && errno == EINTR) return perror("fsync"), 1;
    }
    return 0;
}
