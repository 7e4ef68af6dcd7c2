# Runs a test in namespaces of its own, so that it can start container engines and whole systems
# without changing this machine. The test has no network but its own, and its files stay in memory.
# shellcheck shell=bash

# isolate runs the calling script again in new namespaces, and exits with its result. In that second
# run it returns, and names an empty directory in the variable "work".
isolate() { # the arguments of the script
  if [ -n "${TEST_ISOLATED:-}" ]; then
    work=$TEST_ISOLATED
    furnish_namespaces
    return
  fi
  work=$(mktemp -d "${TMPDIR:-/tmp}/tally-isolated.XXXXXX")
  trap end_namespaces EXIT
  trap 'exit 1' INT TERM HUP
  # shellcheck disable=SC2016 # for the inner shell
  TEST_ISOLATED=$work unshare --mount --cgroup --net --pid --ipc --uts --fork --kill-child --mount-proc sh -ec '
    mount -t cgroup2 cgroup2 "$0" && mkdir "$0/${0##*/}" && echo $$ >"$0/${0##*/}/cgroup.procs"
    umount "$0"
    exec unshare --cgroup "$@"' "$work" timeout 40m "$0" "$@" &
  wait $!
  exit
}

# furnish_namespaces hides the sockets, the control groups and the kernel settings of this machine.
furnish_namespaces() {
  local directory
  for directory in "$work" /run /dev/shm; do mount -t tmpfs -o mode=755 tmpfs "$directory"; done
  mount -t sysfs sysfs /sys
  mount -o remount,bind,ro /sys
  mount -t cgroup2 cgroup2 /sys/fs/cgroup
  mount --bind /proc/sys /proc/sys
  mount --bind /proc/sys/net /proc/sys/net # these settings belong to the network namespace
  mount -o remount,bind,ro /proc/sys
  mount --make-rshared /
  ip link set lo up
  unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY

  # A control group that has processes cannot pass controllers on to its children.
  mkdir /sys/fs/cgroup/test
  echo 1 >/sys/fs/cgroup/test/cgroup.procs
  echo $$ >/sys/fs/cgroup/test/cgroup.procs
}

# end_namespaces ends all processes of the test. The kernel then removes their mounts and networks,
# but not their control groups, which are busy until their last process has ended.
end_namespaces() {
  kill -KILL $! 2>/dev/null || true
  wait
  # shellcheck disable=SC2016 # for the inner shell
  unshare --mount --cgroup timeout 1m sh -c 'mount -t cgroup2 cgroup2 "$0" && cd "$0" &&
    while find "${0##*/}" -depth -type d -exec rmdir {} ";"; do sleep 0.2; done' "$work" 2>/dev/null || true
  rmdir "$work"
}
