#!/bin/sh
# gcc with precompiled kernel headers. Parsing the same headers for every file takes half of an ordinary build.
# A file that conflicts with them in any way, even by a warning, is compiled without them.

for source; do :; done

write_header() {
    echo '#define KBUILD_MODNAME "kernel"'
    printf '#include <%s.h>\n' "$@"
    echo '#undef KBUILD_MODNAME'
}

# Use the flags of the current file.
precompile() (
    for argument; do
        shift
        case $argument in -o | *.o | *.c | -DKBUILD_* | -D__KBUILD_*) ;; *) set -- "$@" "$argument" ;; esac
    done
    write_header linux/module linux/syscalls linux/blkdev linux/swap >lab-core.h
    write_header linux/module net/tcp >lab-net.h
    for header in lab-core.h lab-net.h; do
        gcc "$@" -x c-header $header -o $header.gch || rm -f $header.gch
    done
)

# gcc only accepts a precompiled header that comes first, with the macros of its own compilation. It already contains
# the -include files. The macros that name the current file are defined after it.
compile_with_header() (
    [ -e "$header.gch" ] || exit
    names=lab-$$.h previous=
    # A macro that precedes an #include may configure that header. pr_fmt is only the prefix of log messages.
    awk '/^#[ \t]*define[ \t]+pr_fmt/ { print "#undef pr_fmt"; next }
         /^#[ \t]*(define|undef)/ && !/CREATE_TRACE_POINTS/ { defined = 1 }
         /^#[ \t]*include/ && defined { exit 1 }' "$source" >$names || exit
    for argument; do
        shift
        case $previous,$argument in
        -include,* | *,-include) ;;
        *,-DKBUILD_* | *,-D__KBUILD_*)
            macro=${argument#-D}
            echo "#define ${macro%%=*} ${macro#*=}" >>$names
            ;;
        *) set -- "$@" "$argument" ;;
        esac
        previous=$argument
    done
    gcc -include "$header" -include $names "$@" -Winvalid-pch -Werror -Wfatal-errors \
        --param ggc-min-heapsize=262144 2>/dev/null
)

case ${source#"${0%/*}"/src/} in
*-offsets.c | kernel/bounds.c) ;;
fs/open.c) precompile "$@" ;;
net/*.c | drivers/net/*.c | kernel/bpf/*.c) header=lab-net.h compile_with_header "$@" && exit ;;
block/*.c | drivers/*.c | fs/*.c | ipc/*.c | kernel/*.c | mm/*.c | security/*.c)
    header=lab-core.h compile_with_header "$@" && exit
    ;;
esac
exec gcc "$@"
