# Sourced by .ci/run. Installs the outside programs that tests need, and keeps them between runs.

# Not below /tmp, which a sandbox hides.
tools="${XDG_CACHE_HOME:-$HOME/.cache}/skein-ci"
PATH="$PATH:$tools/only"
export SKEIN_TEST_MODELS="$tools-models" SKEIN_TEST_DEBIAN="$tools-debian"

# Prints the tools of the gate or of a capability. A name is a Debian package in debian_command, or has an install_ function.
tools_for() {
  case "$1" in
    gate) echo postgresql nats-server iproute2 busybox gcc chromium gitea claude ;;
    core) echo postgresql nats-server openssl bubblewrap seaweedfs actionlint ;;
    runs) echo postgresql redis-server mariadb-server iproute2 nftables iptables curl bubblewrap busybox gcc fuse oldest_git git-lfs git-crypt gnupg openssh-client openssh-server python3-pytest python3-pip maven gradle cmake cargo go ruff managers python_managers runners other_runners runner_versions agents actionlint ;;
    watch) echo postgresql nats-server iproute2 gnupg openssh-client gitea chromium schemas claude ;;
    fleet) echo postgresql nats-server python3-pip maven kafka ;;
    cluster) echo postgresql nats-server iproute2 openssl chromium pgbouncer orms prometheus deployment kubernetes containerd containernetworking-plugins nftables buildah debootstrap debian maven kafka ;;
    llm) echo postgresql nats-server chromium llama chat_model ai_sdks ;;
    memory) echo postgresql nats-server redis-server llama models ;;
    mesh) echo postgresql nats-server iproute2 openssl curl chromium nginx workerd python_tools ;;
    surfaces) echo postgresql nats-server openssl chromium zsh fish python3-pytest cargo go buildah debootstrap debian ;;
    *) return 1 ;;
  esac
}

# Prints a command that the Debian package provides, and fails for any other tool.
debian_command() {
  case "$1" in
    postgresql) echo pg_ctlcluster ;;
    mariadb-server) echo mariadb-install-db ;;
    iproute2) echo ip ;;
    bubblewrap) echo bwrap ;;
    containernetworking-plugins) echo /usr/lib/cni/bridge ;;
    nftables) echo /usr/sbin/nft ;;
    iptables) echo /usr/sbin/iptables ;;
    gnupg) echo gpg ;;
    openssh-client) echo ssh-keygen ;;
    openssh-server) echo /usr/sbin/sshd ;;
    python3-pytest) echo pytest-3 ;;
    python3-pip) echo pip3 ;;
    maven) echo mvn ;;
    buildah | busybox | cargo | chromium | cmake | containerd | curl | debootstrap | fish | gcc | git-crypt | git-lfs | nats-server | nginx | openssl | pgbouncer | prometheus | redis-server | zsh) echo "$1" ;;
    *) return 1 ;;
  esac
}

# Reports a tool that could not be installed, and notes it in $logs/missing.
report_missing() {
  echo "could not install $*" | tee -a "$logs/missing"
}

# Installs the named tools, and goes on after one that cannot be installed.
install_tools() {
  local tool command missing=() others=()
  for tool in $(printf '%s\n' "$@" | sort -u); do
    if command=$(debian_command "$tool"); then
      command -v "$command" > /dev/null || missing+=("$tool")
    else
      others+=("$tool")
    fi
  done
  [ "${#missing[@]}" = 0 ] || install_debian_packages "${missing[@]}"
  for tool in ${others[@]+"${others[@]}"}; do
    "install_$tool" > "$logs/install" 2>&1 || { tail -n 5 "$logs/install" && report_missing "$tool"; }
  done
}

install_debian_packages() {
  if ! command -v apt-get > /dev/null || [ "$(id -u)" != 0 ]; then
    report_missing "$*: that needs apt-get and root"
    return
  fi
  local package install=(env DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends)
  apt-get update -qq > /dev/null || true
  "${install[@]}" "$@" > /dev/null && return
  for package in "$@"; do "${install[@]}" "$package" > /dev/null || report_missing "$package"; done
}

# from_conda NAME 'PACKAGE...' COMMAND...: puts only these commands on PATH, and none of what came with them.
from_conda() {
  local prefix="$tools-$1" packages command
  read -ra packages <<< "$2"
  shift 2
  for command in "$@"; do
    command -v "$command" > /dev/null && continue
    [ -x "$prefix/bin/$command" ] || micromamba create -y -q -p "$prefix" -c conda-forge "${packages[@]}" || return
    mkdir -p "$tools/only" && ln -sf "$prefix/bin/$command" "$tools/only/$command" || return
  done
}

install_actionlint() { from_conda workflows actionlint actionlint; }
install_deployment() { from_conda cluster 'vault kubernetes-helm docker-compose' vault helm docker-compose; }
install_fuse() { [ -d /usr/include/fuse3 ] || install_debian_packages libfuse3-dev; }
install_gitea() { from_conda forge gitea=1.25.5 gitea; }
install_go() { from_conda go go go gofmt; }
install_gradle() { from_conda gradle gradle=9.3.1 gradle; }
install_llama() { from_conda llama llama.cpp llama-server; }
install_ruff() { from_conda scanner ruff ruff; }
install_seaweedfs() { from_conda storage seaweedfs=4.18 weed; }
install_claude() { node_modules/.bin/node test/real/install-agents.ts claude; }
install_agents() { node_modules/.bin/node test/real/install-agents.ts; }

install_kubernetes() {
  from_conda kubernetes 'kubernetes-server kubernetes-client etcd' \
    etcd kube-apiserver kube-controller-manager kube-proxy kube-scheduler kubectl kubelet
}

install_kafka() {
  [ ! -d "$tools-kafka" ] || return 0
  mkdir -p "$logs/kafka" "$(dirname "$tools")" && cp test/fixtures/kafka-pom.xml "$logs/kafka/pom.xml" &&
    timeout 240 mvn -q -B -f "$logs/kafka/pom.xml" dependency:copy-dependencies -DoutputDirectory="$logs/kafka/jars" &&
    mv "$logs/kafka/jars" "$tools-kafka"
}

# The root file system of the base on which the image is built.
install_debian() {
  [ ! -d "$SKEIN_TEST_DEBIAN" ] || return 0
  rm -rf "$SKEIN_TEST_DEBIAN.new" && debootstrap --variant=minbase bookworm "$SKEIN_TEST_DEBIAN.new" &&
    mv "$SKEIN_TEST_DEBIAN.new" "$SKEIN_TEST_DEBIAN"
}

# Transformers.js takes 475 MB, and is therefore no dependency.
install_models() {
  local models=$SKEIN_TEST_MODELS
  [ ! -f "$models/reranker/onnx/model.onnx" ] || return 0
  npm install --prefix "$models" --ignore-scripts --loglevel=error @huggingface/transformers@4.3.2 &&
    python3 -m pip install --quiet --target "$models/python" onnx==1.24.0 safetensors==0.8.0 huggingface_hub==2.8.0 &&
    PYTHONPATH="$models/python" python3 test/real/export-reranker.py "$models/reranker"
}

# A small trained chat model for llama-server.
install_chat_model() {
  local folder=$SKEIN_TEST_MODELS/chat
  [ ! -f "$folder/model.gguf" ] || return 0
  python3 -m pip install --quiet --target "$folder/python" gguf==0.19.0 safetensors==0.8.0 huggingface_hub==2.8.0 &&
    PYTHONPATH="$folder/python" python3 test/real/export-chat-model.py "$folder/model.gguf"
}

# The oldest release of the AI SDK that the adapter accepts, the one that Vercel's chat template pins, and the newest.
install_ai_sdks() {
  local version prefix
  for version in 7.0.0 7.0.15 7.1.5; do
    prefix="$tools-ai-sdks/$version"
    [ ! -f "$prefix/ready" ] || continue
    npm install --prefix "$prefix" --ignore-scripts --loglevel=error "ai@$version" zod@4.6.7 && touch "$prefix/ready" || return
  done
}

# Prisma alone takes 300 MB, so these are no dependencies. Generating its client needs no schema engine, but would download one
# unless a program is named.
install_orms() {
  local prefix="$tools-orms" node="$PWD/node_modules/.bin/node"
  [ ! -f "$prefix/ready" ] || return 0
  npm install --prefix "$prefix" --ignore-scripts --loglevel=error pg@8.23.1 postgres@3.4.7 drizzle-orm@0.45.4 knex@3.3.0 \
    prisma@7.10.1 @prisma/client@7.10.1 @prisma/adapter-pg@7.10.1 &&
    cp test/fixtures/schema.prisma "$prefix" &&
    (cd "$prefix" && CHECKPOINT_DISABLE=1 PRISMA_SCHEMA_ENGINE_BINARY="$node" "$node" node_modules/prisma/build/index.js generate) &&
    touch "$prefix/ready"
}

# GitHub's OpenAPI description is one file of a 400 MB package, which is therefore no dependency.
install_schemas() {
  local file=api.github.com.json
  [ ! -f "$tools-schemas/$file" ] || return 0
  (cd "$logs" && npm pack --loglevel=error @octokit/openapi@24.0.0 &&
    tar -xzf octokit-openapi-24.0.0.tgz --strip-components=2 "package/generated/$file") &&
    mkdir -p "$tools-schemas" && mv "$logs/$file" "$tools-schemas/$file"
}

# The runtime of Cloudflare Workers, for function members. The program itself is in the package for this platform.
install_workerd() {
  [ ! -x "$tools/only/workerd" ] || return 0
  npm install --prefix "$tools-workerd" --ignore-scripts --loglevel=error workerd@1.20261217.1 &&
    mkdir -p "$tools/only" && ln -sf "$tools-workerd"/node_modules/@cloudflare/workerd-*/bin/workerd "$tools/only/workerd"
}

# For dependency installs in pnpm and yarn projects.
managers="$tools-managers"
install_managers() {
  [ -x "$managers/bin/pnpm" ] && [ -x "$managers/bin/yarn" ] && return 0
  npm install --global --prefix "$managers" --ignore-scripts --loglevel=error pnpm@10.18.0 yarn@1.22.22
}

# Test runners, for the tests of their coverage.
install_runners() {
  local prefix="$tools-runners"
  [ ! -f "$prefix/ready" ] || return 0
  npm install --prefix "$prefix" --ignore-scripts --loglevel=error jest@30.5.2 vitest@4.1.12 @vitest/coverage-v8@4.1.12 \
    mocha@12.0.3 ts-node@10.9.2 typescript@5.9.3 &&
    python3 -m venv --clear --without-pip "$prefix/python" &&
    python3 -m pip --python "$prefix/python/bin/python" install --quiet pytest-cov==7.0.0 pytest-xdist==3.8.0 django==5.2.7 &&
    touch "$prefix/ready"
}

# The oldest supported git. It stays off PATH.
install_oldest_git() {
  local prefix="$tools-oldest-git"
  [ -x "$prefix/bin/git" ] || micromamba create -y -q -p "$prefix" -c conda-forge git=2.38.1
}

# A second release of Python, pytest, Django and Go.
install_other_runners() {
  local prefix="$tools-other-runners"
  [ -x "$prefix/bin/tox" ] ||
    micromamba create -y -q -p "$prefix" -c conda-forge python=3.14 pytest=8.4.2 pytest-rerunfailures=16.6.1 django=6.0.3 tox=4.50.3 go-nocgo=1.25
}

# The last two major versions of each JavaScript test runner, and programs that start them.
install_runner_versions() {
  local prefix="$tools-runner-versions" install=(npm install --ignore-scripts --loglevel=error --prefix)
  [ ! -f "$prefix/ready" ] || return 0
  "${install[@]}" "$prefix/latest" jest@30.5.2 vitest@5.1.2 mocha@12.0.3 ava@8.6.0 turbo@2.11.18 nx@24.1.1 tape@5.12.0 &&
    "${install[@]}" "$prefix/previous" jest@29.7.0 vitest@4.1.12 mocha@11.8.0 ava@7.0.0 &&
    npm install --loglevel=error --prefix "$prefix/node" node@22.18.0 && touch "$prefix/ready"
}

# PDM accepts hishel 2, but fails with it.
install_python_managers() {
  local prefix="$tools-python-managers" command
  if [ ! -x "$prefix/bin/pipenv" ]; then
    python3 -m venv --clear --without-pip "$prefix" &&
      python3 -m pip --python "$prefix/bin/python" install --quiet poetry==2.5.3 uv==0.13.15 pdm==2.29.4 hishel==1.4.0 pipenv==2026.14.2 || return
  fi
  mkdir -p "$tools/only"
  for command in poetry uv pdm pipenv; do ln -sf "$prefix/bin/$command" "$tools/only/$command" || return; done
}

# The checkers, and the Python package's optional dependencies, which mypy and the tests of Python members need.
python_tools="$tools-python"
install_python_tools() {
  [ -x "$python_tools/bin/python" ] || python3 -m venv --clear --without-pip "$python_tools" || return
  python3 -m pip --python "$python_tools/bin/python" install --quiet --disable-pip-version-check ruff==0.17.8 mypy==2.5.0 \
    websockets==17.4 cryptography==51.0.1
}
