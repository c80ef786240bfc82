/* A program for the tests of stacks. Its argument says what `inner` does. */
#define _GNU_SOURCE
#include <alloca.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define FRAME __attribute__((noinline))

#ifdef TRACES
#include <sys/ptrace.h>
void *tracer = ptrace;
#endif

static const char *mode;
static int is(const char *name) { return strcmp(mode, name) == 0; }

FRAME void handler(int signal) {
    write(1, "ready\n", 6);
    while (mode) pause();
}

FRAME void on_crash(int number) {
    if (is("exits")) _exit(7);
    if (is("aborts")) abort();
}

FRAME void inner(char *buffer) {
    if (is("exits") || is("aborts") || is("survives") || is("busy")) signal(SIGSEGV, on_crash);
    if (is("survives") && write(1, "ready\n", 6) && raise(SIGSEGV) == 0) _exit(7);
    if ((is("exits") || is("aborts") || is("silent")) && write(1, "ready\n", 6)) *(volatile int *)8 = 1;
    if (is("busy") && write(1, "ready\n", 6)) while (mode) raise(SIGSEGV);
    if (is("signal")) raise(SIGUSR1);
    if (is("vfork") && vfork() == 0) handler(0);
    write(1, "ready\n", 6);
    while (access("go", F_OK) != 0 && (is("crash") || is("sync"))) usleep(1000);
    if (is("crash")) *(volatile int *)8 = 1;
    if (is("sync") && fsync(open("disk/file", O_RDWR)) == 0) write(1, "synced\n", 7);
    while (mode) pause();
}

/* With `alloca`, only the frame pointer leads to the caller. */
FRAME static void hidden(int size) { inner(alloca(size)); }

FRAME void outer(int size) { hidden(size); }

FRAME void *worker(void *unused) {
    while (mode) pause();
}

int main(int count, char **words) {
    pthread_t thread;
    mode = words[1];
    signal(SIGUSR1, handler);
    pthread_create(&thread, 0, worker, 0);
    outer(100 * count);
    return 0;
}
