/* Prints the nanoseconds that a system call and a reading of the clock take: the lowest mean of several batches. */
#include <stdio.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define BATCHES 10
#define CALLS 10000

static double read_clock_ns(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return now.tv_sec * 1e9 + now.tv_nsec;
}

static void call_kernel(void)
{
	syscall(SYS_getppid);
}

static void read_clock(void)
{
	read_clock_ns();
}

static double measure_ns(void (*action)(void))
{
	double lowest = 0;

	for (int batch = 0; batch < BATCHES; batch++) {
		double started = read_clock_ns();

		for (int call = 0; call < CALLS; call++)
			action();
		double mean = (read_clock_ns() - started) / CALLS;

		if (batch == 0 || mean < lowest)
			lowest = mean;
	}
	return lowest;
}

int main(void)
{
	printf("result: system_call_ns %.0f\n", measure_ns(call_kernel));
	printf("result: clock_ns %.0f\n", measure_ns(read_clock));
	return 0;
}
