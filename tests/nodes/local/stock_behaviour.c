/* Checks that pass on a stock kernel. The argument names one, and the exit code is 0 if it passes. */
#define _GNU_SOURCE
#include <pthread.h>
#include <sched.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

static volatile unsigned long counter;

static void pin(int cpu)
{
	cpu_set_t cpus;

	CPU_ZERO(&cpus);
	CPU_SET(cpu, &cpus);
	sched_setaffinity(0, sizeof(cpus), &cpus);
}

static void *count(void *unused)
{
	pin(1);
	for (;;)
		counter++;
}

/* A thread on another CPU must lose its access to a page at once. Here, it must not write to a child's memory. */
static int check_flush(void)
{
	pthread_t thread;
	int status;

	pin(0);
	pthread_create(&thread, NULL, count, NULL);
	for (int round = 0; round < 200; round++) {
		if (fork() == 0) {
			unsigned long first = counter;

			usleep(2000);
			_exit(counter != first);
		}
		wait(&status);
		if (status)
			return 1;
	}
	return 0;
}

/* Reclaim must keep a page that was given up with MADV_FREE, and that the kernel has written to since. */
static int check_dirty_pages(void)
{
	enum { BYTES = 1 << 20 };
	char *memory = mmap(NULL, BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	int ends[2];

	memset(memory, 'a', BYTES);
	madvise(memory, BYTES, MADV_FREE);
	if (pipe(ends) || write(ends[1], "b", 1) != 1 || read(ends[0], memory, 1) != 1)
		return 2;
	madvise(memory, BYTES, MADV_PAGEOUT);
	return memory[0] != 'b';
}

/* After an almost empty range has been moved over a full one, no page of the full one may be visible. */
static int check_page_tables(void)
{
	enum { BYTES = 8 << 20, PAGE = 4096 };
	char *full = mmap(NULL, BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	char *sparse = mmap(NULL, BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

	memset(full, 'a', BYTES);
	sparse[BYTES / 2] = 'b';
	if (mremap(sparse, BYTES, BYTES, MREMAP_MAYMOVE | MREMAP_FIXED, full) != full)
		return 2;
	for (long offset = 1; offset < BYTES; offset += PAGE)
		if (full[offset])
			return 1;
	return 0;
}

static double to_seconds(struct timeval time)
{
	return time.tv_sec + time.tv_usec / 1e6;
}

static int check_user_time(void)
{
	struct rusage usage;

	while (clock() < CLOCKS_PER_SEC / 2)
		for (int step = 0; step < 10000000; step++)
			counter++;
	getrusage(RUSAGE_SELF, &usage);
	return to_seconds(usage.ru_utime) < to_seconds(usage.ru_stime);
}

int main(int count, char **arguments)
{
	if (!strcmp(arguments[1], "flush"))
		return check_flush();
	if (!strcmp(arguments[1], "dirty-pages"))
		return check_dirty_pages();
	if (!strcmp(arguments[1], "page-tables"))
		return check_page_tables();
	if (!strcmp(arguments[1], "user-time"))
		return check_user_time();
	return 2;
}
