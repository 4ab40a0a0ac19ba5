# The checks that are too slow for each push. The soak draws new seeds, whereas the gate repeats fixed ones.
name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  check:
    name: ${{ matrix.script }}
    runs-on: ubuntu-latest
    timeout-minutes: 300
    strategy:
      fail-fast: false
      matrix:
        script: [soak, "soak:actors", mutants, interop, upgrade]
    container:
      image: node:26-bookworm
      options: --init --shm-size=2g
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          # The tests compare this commit with earlier releases.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/install-programs
      - if: matrix.script == 'interop'
        uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-root-path: /opt/micromamba
          environment-name: interop
          create-args: --channel conda-forge kubernetes-server
          init-shell: none
      - if: matrix.script == 'interop'
        run: |
          ln -s /opt/micromamba/envs/interop/bin/kube-apiserver /usr/local/bin/
          apt-get install -y --no-install-recommends nginx patroni python3-etcd
          # The move back needs etcdutl, which came with etcd 3.5.
          curl -fsSL https://github.com/etcd-io/etcd/releases/download/v3.5.21/etcd-v3.5.21-linux-amd64.tar.gz |
            tar -xz -C /usr/local/bin --strip-components=1 --wildcards '*/etcd' '*/etcdutl'
      - run: npm ci
      - run: npm run ${{ matrix.script }}
