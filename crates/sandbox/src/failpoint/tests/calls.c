/* A program for the tests of tracers. Each argument names a blocking call, which it makes while ignored signals arrive. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/sem.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define SIZE (1 << 20)
#define WAIT_MS 200

static char sent[SIZE], received[SIZE];
static struct iovec parts[] = {{sent, 100000}, {sent, 0}, {sent + 100000, SIZE - 100000}};
static struct timespec limit = {0, WAIT_MS * 1000000};
static struct epoll_event event;
static int ends[2];
static const char *call;

static int is(const char *name) { return strcmp(call, name) == 0; }
static void on_signal(int number) {}

static long now_ms(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* Sends these signals in turn, until it is killed. */
static int keep_sending(int first, int second) {
    int child = fork();
    while (!child) {
        usleep(10000), kill(getppid(), first);
        usleep(10000), kill(getppid(), second);
    }
    return child;
}

/* Reads slowly, and exits with 0 if exactly the sent bytes have come. */
static int start_reader(void) {
    int child = fork(), total = 0, length;
    if (child) return close(ends[0]), child;

    close(ends[1]);
    while (usleep(10000), (length = read(ends[0], received + total % SIZE, 60000 < SIZE - total % SIZE ? 60000 : SIZE - total % SIZE)) > 0) {
        total += length;
        if (is("closed_pipe")) _exit(0);
    }
    _exit(total != SIZE || memcmp(sent, received, SIZE));
}

static int has_sent_all(int reader, long result) {
    int status;
    close(ends[1]);
    return waitpid(reader, &status, 0) == reader && status == 0 && result == SIZE;
}

static int is_right(void) {
    long began = now_ms(), result;
    int poll = epoll_create1(0), other;
    sigset_t set;

    if (is("recv") || is("sendmsg") || is("waitall")) socketpair(AF_UNIX, SOCK_STREAM, 0, ends);
    else pipe(ends);

    if (is("epoll_wait")) return epoll_wait(poll, &event, 1, WAIT_MS) == 0 && now_ms() - began >= WAIT_MS;
    if (is("sigtimedwait")) {
        sigemptyset(&set), sigaddset(&set, SIGUSR2);
        return sigtimedwait(&set, 0, &limit) < 0 && errno == EAGAIN && now_ms() - began >= WAIT_MS;
    }
    if (is("semtimedop")) {
        other = semget(IPC_PRIVATE, 1, 0600);
        result = semtimedop(other, &(struct sembuf){0, -1, 0}, 1, &limit) < 0 && errno == EAGAIN;
        return semctl(other, 0, IPC_RMID), result;
    }
    if (is("recv")) {
        setsockopt(ends[0], SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){0, WAIT_MS * 1000}, sizeof(struct timeval));
        return recv(ends[0], received, 1, 0) < 0 && errno == EAGAIN;
    }
    if (is("endless_wait")) {
        epoll_ctl(poll, EPOLL_CTL_ADD, ends[0], &(struct epoll_event){EPOLLIN});
        if (!fork()) usleep(500000), _exit(write(ends[1], "", 1));
        return epoll_wait(poll, &event, 1, -1) == 1;
    }

    if (is("write")) return other = start_reader(), has_sent_all(other, write(ends[1], sent, SIZE));
    if (is("writev")) return other = start_reader(), has_sent_all(other, writev(ends[1], parts, 3));
    if (is("sendmsg")) return other = start_reader(), has_sent_all(other, sendmsg(ends[1], &(struct msghdr){0, 0, parts, 3}, 0));
    if (is("waitall")) {
        if (!fork()) write(ends[1], sent, 10), usleep(100000), _exit(write(ends[1], sent + 10, 10));
        return recv(ends[0], received, 20, MSG_WAITALL) == 20 && !memcmp(sent, received, 20);
    }

    /* These calls end early without a tracer too. */
    if (is("closed_pipe")) return start_reader(), result = write(ends[1], sent, SIZE), result > 0 && result < SIZE;
    if (is("nonblocking")) return fcntl(ends[1], F_SETFL, O_NONBLOCK), result = write(ends[1], sent, SIZE), result > 0 && result < SIZE;

    signal(SIGUSR1, on_signal);
    other = is("paused") ? keep_sending(SIGSTOP, SIGCONT) : keep_sending(SIGWINCH, SIGUSR1);
    if (is("handled_write")) result = write(ends[1], sent, SIZE) == fcntl(ends[1], F_GETPIPE_SZ);
    else result = epoll_wait(poll, &event, 1, -1) < 0 && errno == EINTR;
    kill(other, SIGKILL), waitpid(other, 0, 0);
    return result;
}

int main(int count, char **words) {
    for (int at = 0; at < SIZE; at++) sent[at] = at % 251;
    signal(SIGPIPE, SIG_IGN);
    int sender = keep_sending(SIGCHLD, SIGPIPE);

    for (int at = 1; at < count; at++) {
        call = words[at];
        dprintf(1, "%s: %s\n", call, is_right() ? "right" : "wrong");
    }
    kill(sender, SIGKILL);
    return 0;
}
