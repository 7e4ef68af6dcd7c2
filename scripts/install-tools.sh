#!/usr/bin/env bash
# Installs the tools that the checks of scripts/test.sh need and this machine lacks. It needs root on
# Debian, Node.js 26 or newer, and micromamba for the programs of conda-forge. Those go to
# ~/.cache/tally/tools.
#
#   scripts/install-tools.sh         all tools except the large ones that only the tier long uses
#   scripts/install-tools.sh long    those too: Podman, systemd-nspawn and a Debian system to boot
#   scripts/install-tools.sh NAME... the tools of some checks; those of conda-forge need no root

set -u
unset CDPATH
cd "$(dirname "$0")/.." || exit 1
. scripts/lib/tools.sh

case $* in
  "") wanted=$(grep -h '^# Needs: ' scripts/checks/*.sh | tools_of) ;;
  long) wanted=$(tools_of scripts/checks/*.sh) ;;
  *)
    wanted=$(for name in "$@"; do tools_of "scripts/checks/$name.sh" || exit; done) ||
      { echo "usage: scripts/install-tools.sh [long | NAME...], with names from scripts/checks" >&2; exit 2; }
    ;;
esac

missing_tools() {
  local tool
  for tool in $(echo "$wanted" | tr ' ' '\n' | sort -u); do
    have "$tool" || echo "$tool"
  done
}

# persist tries a download three times, and prints its output only if that fails.
persist() { # a command
  local output
  for _ in 1 2 3; do
    output=$("$@" 2>&1) && return
  done
  tail <<<"$output"
  return 1
}

install_from_debian() { # tools
  local tool packages=""
  for tool in "$@"; do packages="$packages $(debian_packages "$tool")"; done
  [ -n "${packages// /}" ] || return 0
  export DEBIAN_FRONTEND=noninteractive
  persist apt-get update -qq
  # shellcheck disable=SC2086 # packages are words
  persist apt-get install -y -qq $packages
}

# Each tool gets an environment of its own, and only its command is linked. So the Python or OpenSSL
# of an environment never hides that of the system.
install_from_conda() { # tools
  local tool command packages
  mkdir -p "$tools_directory/bin"
  for tool in "$@"; do
    read -r command packages <<<"$(conda_package "$tool")"
    [ -n "$command" ] || continue
    rm -rf "${tools_directory:?}/$tool"
    # shellcheck disable=SC2086 # packages are words
    persist micromamba create -y -q -p "$tools_directory/$tool" -c conda-forge $packages || continue
    ln -sf "$tools_directory/$tool/bin/${command%:*}" "$tools_directory/bin/${command#*:}"
  done
}

install_debian_system() {
  rm -rf "$debian_system" "$debian_system.new"
  debootstrap --variant=minbase --include=systemd,systemd-sysv,dbus,curl,procps,openssh-server,openssl,restic bookworm "$debian_system.new" &&
    mv "$debian_system.new" "$debian_system"
}

[ "$(git rev-parse --is-shallow-repository 2>/dev/null)" != true ] || git fetch --quiet --unshallow

missing=$(missing_tools)
# shellcheck disable=SC2086 # tools are words
{
  install_from_debian $missing &
  install_from_conda $missing
  wait
}
[[ $missing != *debian-system* ]] || persist install_debian_system

hash -r
missing=$(missing_tools | tr '\n' ' ')
[ -z "$missing" ] || { echo "These are still missing: $missing"; exit 1; }
