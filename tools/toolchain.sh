#!/bin/sh
# Install conda-forge's GCC and CMake in DIRECTORY, for a system whose own are too old, such as a bare Debian.
#
#     tools/toolchain.sh DIRECTORY && PATH=DIRECTORY/commands:$PATH
#
# This needs micromamba. The compiler uses the system's headers and libraries, and the directory can be moved.
set -eu
[ $# -eq 1 ] || { echo "usage: $0 DIRECTORY" >&2; exit 2; }
mkdir -p "$1"
cd "$1"
machine=$(uname -m)
case $machine in x86_64) platform=linux-64 ;; *) platform=linux-$machine ;; esac
gcc=gxx_impl_$platform=16
cmake=cmake=4.4
if [ -f installed ] && [ "$(cat installed)" = "$gcc $cmake" ]; then
    exit 0
fi
if [ ! -f installed ] && [ -n "$(ls -A)" ]; then
    echo "$PWD has other files. Name a new or empty directory" >&2
    exit 1
fi
command -v micromamba >/dev/null || { echo "micromamba must be on the PATH, to fetch GCC and CMake" >&2; exit 1; }
: >installed # It marks the directory as ours, even if the download is interrupted.
rm -rf gcc cmake commands
# In one prefix, the compiler would find the libraries that CMake brings along.
micromamba create -y -q -p "$PWD/gcc" -c conda-forge "$gcc" >&2
micromamba create -y -q -p "$PWD/cmake" -c conda-forge "$cmake" >&2

# The specs would make every program load its libraries from this directory. The sysroot has another C library.
triplet=$machine-conda-linux-gnu
rm -rf gcc/lib/gcc/"$triplet"/*/specs "gcc/$triplet/sysroot"
mkdir commands
for name in cc c++ gcc g++; do
    # shellcheck disable=SC2016 # The wrapper expands these.
    printf '#!/bin/sh\nexec "${0%%/*}/../gcc/bin/%s" --sysroot=/ "$@"\n' "$triplet-$name" >"commands/$name"
    chmod 755 "commands/$name"
done
for name in gcc-ar gcc-ranlib gcov; do
    ln -s "../gcc/bin/$triplet-$name" "commands/$name"
done
for name in cmake cpack ctest; do
    ln -s "../cmake/bin/$name" "commands/$name"
done
echo "$gcc $cmake" >installed
