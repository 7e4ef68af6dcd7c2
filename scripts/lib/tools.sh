# Knows the tools that checks need: whether this machine has one, and which packages provide it.
# shellcheck shell=bash

# The programs from conda-forge are linked here.
tools_directory=${XDG_CACHE_HOME:-$HOME/.cache}/tally/tools
PATH=$tools_directory/bin:$PATH

# The tool debian-system is a directory with a minimal Debian that can boot.
debian_system=$tools_directory/debian-system

# tools_of prints the tools that checks name in their lines "# Needs:" and "# Needs for long:".
tools_of() { sed -n -E 's/^# Needs( for long)?: //p' "$@"; }

# have reports whether this machine has a tool. Most tools are commands.
have() { # $1: tool
  case $1 in
    linux) [ "$(uname)" = Linux ] ;;
    root) [ "$(id -u)" = 0 ] ;;
    git-history) [ "$(git rev-parse --is-shallow-repository)" = false ] && git cat-file -e 5a8013ed6cc364a3bd65ef419e235a2aa42d12dd ;;
    node) node -e 'process.exit(process.versions.node.split(".")[0] >= 26 ? 0 : 1)' ;;
    jackson) [ -e /usr/share/java/jackson-databind.jar ] ;;
    nginx-stream) [ -e /usr/lib/nginx/modules/ngx_stream_module.so ] ;;
    postgresql) command -v pg_virtualenv && compgen -G '/usr/lib/postgresql/*/bin/initdb' ;;
    predis) php -r 'exit(stream_resolve_include_path("Predis/Autoloader.php") ? 0 : 1);' ;;
    redis-8.8) redis-server --version | grep -F ' v=8.8.' ;;
    django) django-admin --version | grep -vE '^[1-3]\.' ;;
    oldest-python | newest-python) "$1" -c 'import httpretty, OpenSSL, eventlet, gevent' ;;
    oldest-asyncio-python) "$1" -c 'import aiohttp, urllib3; assert aiohttp.__version__.startswith("3.10.")' ;;
    asyncio-python) "$1" -c 'import aiohttp, django, fastapi, flit_core, hiredis, pip, redis, urllib3, uvicorn' ;;
    podman) command -v podman && command -v runc && command -v iptables && [ -e /usr/lib/podman/aardvark-dns ] ;;
    debian-system) [ -e "$debian_system/usr/sbin/sshd" ] ;;
    *) command -v "$1" ;;
  esac >/dev/null 2>&1
}

# debian_packages prints the packages of Debian that provide a tool, if any do.
debian_packages() { # $1: tool
  case $1 in
    caddy | chromium | curl | git | haproxy | mount | nginx | openssl | postgresql) echo "$1" ;;
    python3 | restic | rpm | shellcheck | skopeo | sqlite3 | strace) echo "$1" ;;
    amtool) echo prometheus-alertmanager ;;
    debian-system) echo debootstrap ;;
    etcd) echo etcd-server ;;
    firefox-esr) echo firefox-esr ;;
    WebKitWebDriver) echo webkit2gtk-driver ;;
    Xvfb) echo xvfb ;;
    gcc) echo gcc libc6-dev ;;
    ip) echo iproute2 ;;
    jackson) echo libjackson2-databind-java ;;
    javac) echo default-jdk-headless ;;
    mkfs.ext4) echo e2fsprogs ;;
    mkfs.xfs) echo xfsprogs ;;
    fsfreeze | unshare) echo util-linux ;;
    nft) echo nftables ;;
    nginx-stream) echo nginx libnginx-mod-stream ;;
    pgrep | sysctl) echo procps ;;
    podman) echo podman runc netavark aardvark-dns iptables ;;
    predis) echo php-cli php-predis ;;
    promtool) echo prometheus ;;
    pytest) echo python3-pytest ;;
    qemu-aarch64) echo qemu-user ;;
    redis-cli) echo redis-tools ;;
    ssh-keygen) echo openssh-client ;;
    systemctl) echo systemd ;;
    systemd-nspawn) echo systemd-container ;;
  esac
}

# conda_package prints the command of a tool that Debian lacks or has too old, and then the packages
# of conda-forge that provide it. A command of the form PROGRAM:LINK is linked under another name, so
# that it does not hide the program of the system.
conda_package() { # $1: tool
  case $1 in
    coredns | docker-compose) echo "$1 $1" ;;
    actionlint) echo actionlint actionlint=1.7 ;;
    asyncio-python) echo python3:asyncio-python python=3.14 urllib3=2 aiohttp=3 django=6.0 fastapi-core uvicorn redis-py=7.4 hiredis flit-core pip ;;
    bun) echo bun bun=1.3 ;;
    deno) echo deno deno=2.8 ;;
    django) echo django-admin django=6.0 redis-py=7.4 ;;
    helm) echo helm kubernetes-helm=4 ;;
    kube-apiserver | kube-controller-manager) echo "$1" kubernetes-server=1.34 ;;
    kubectl) echo kubectl kubernetes-client=1.34 ;;
    mypy) echo mypy mypy=2.3 ;;
    node | npm) echo "$1" nodejs=26 ;;
    newest-python) echo python3:newest-python python=3.14 urllib3=2 django=6.0 flit-core pip httpretty pyopenssl=26 eventlet gevent ;;
    oldest-asyncio-python) echo python3:oldest-asyncio-python python=3.10 urllib3=1.26 aiohttp=3.10 ;;
    oldest-python) echo python3:oldest-python python=3.10 urllib3=1.26 httpretty pyopenssl=26 eventlet gevent ;;
    redis-8.8) echo redis-server redis-server=8.8 ;;
    ruff) echo ruff ruff=0.16 ;;
    weed) echo weed seaweedfs=4 ;;
  esac
}
