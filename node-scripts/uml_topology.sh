#!/bin/sh
# Present the CPUs of User-Mode Linux as the cores of one socket in one NUMA node. Does nothing on other kernels.
# The kernel reports socket -1 and core 0 for every CPU, which crashes the kubelet's Topology Manager.
set -e
system=/sys/devices/system
layer=/run/lab-topology
if [ -e $system/node ] || ! grep -q 'User Mode Linux' /proc/cpuinfo; then
    exit 0
fi
cd $system
set -- cpu/cpu[0-9]*
read -r cpus <cpu/online
read -r memory </proc/meminfo
mkdir -p $layer/node/node0
cd $layer
printf '%s/topology\n' "$@" | xargs mkdir -p
for cpu; do
    echo 0 >"$cpu/topology/physical_package_id"
    echo "${cpu#cpu/cpu}" >"$cpu/topology/core_id"
    echo "$cpus" >"$cpu/topology/core_siblings_list"
    echo "$cpus" >"$cpu/topology/package_cpus_list"
done
ln -s $system/cpu/cpu[0-9]* node/node0
echo 0 >node/online
echo 0 >node/possible
echo 10 >node/node0/distance
echo "$cpus" >node/node0/cpulist
echo "Node 0 $memory" >node/node0/meminfo
mount -t overlay -o "ro,lowerdir=$layer:$system" lab-topology $system

# A user namespace may mount proc and sysfs only if the node has a mount of each that nothing covers. The mount above
# covers a part of /sys, and lab-boot covers /proc/cpuinfo.
mkdir -p /run/lab-proc /run/lab-sys
mount -t proc proc /run/lab-proc
mount -t sysfs sysfs /run/lab-sys
