#!/bin/sh
# PID 1 of a guest: run /programs/$PROGRAM.sh in a cgroup with a limit of $LIMIT_MIB, and print how it ended.
export PATH=/usr/sbin:/usr/bin
mountpoint -q /proc || mount -t proc proc /proc
mountpoint -q /sys || mount -t sysfs sysfs /sys
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mkdir -p /dev/shm
mount -t tmpfs tmpfs /dev/shm

# After an image pull, the page cache has the image's files, and they count against containerd.
find /usr /programs -type f -size +64k -exec cat {} + >/dev/null

# The kubelet makes these settings.
echo 1 >/proc/sys/vm/overcommit_memory
echo +memory +cpu >/sys/fs/cgroup/cgroup.subtree_control
cgroup=/sys/fs/cgroup/program
mkdir $cgroup
echo "${LIMIT_MIB}M" >$cgroup/memory.max
echo 1 >$cgroup/memory.oom.group

sh -c "echo \$\$ >$cgroup/cgroup.procs; exec sh /programs/$PROGRAM.sh" >/tmp/output 2>&1
exit_code=$?
tail -n 20 /tmp/output
echo "result: kernel $(uname -r)"
echo "result: exit_code $exit_code"
echo "result: peak_bytes $(cat $cgroup/memory.peak)"
sed 's/^/result: /' $cgroup/memory.events
echo "end of the results"
sleep infinity
