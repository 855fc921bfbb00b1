# The whole test suite, the site of the manual and the Debian package, each on a bare Debian 12.
# This file passes actionlint, but it has not run on a hosted service.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  check:
    name: ${{ matrix.name }}
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: debian:12
      # The tests create network namespaces and trace processes, and their orphans need a parent.
      options: --privileged --init
    strategy:
      fail-fast: false
      matrix:
        include:
          - {name: tests, command: .ci/run, output: build/dev/Testing/Temporary/LastTest.log}
          - {name: site, command: ./dev docs, output: build/site}
          - {name: package, command: ./dev package, output: build/release/*.deb}
    env:
      CCACHE_DIR: /tmp/ccache
    steps:
      - name: Install Git
        run: apt-get update && apt-get install -y --no-install-recommends git ca-certificates
      - uses: actions/checkout@v4
      - name: Trust the checkout, which belongs to another user
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: Install GCC and CMake
        run: tools/toolchain.sh /opt/toolchain && echo /opt/toolchain/commands >>"$GITHUB_PATH"
      - name: Let programs find the sanitizers of that compiler
        run: echo /opt/toolchain/gcc/lib >/etc/ld.so.conf.d/00-gcc.conf && ldconfig
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - uses: actions/cache@v4
        with:
          path: /tmp/ccache
          key: ccache-${{ matrix.name }}-${{ github.sha }}
          restore-keys: ccache-${{ matrix.name }}-
      - run: ${{ matrix.command }}
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: ${{ matrix.name }}
          path: ${{ matrix.output }}
