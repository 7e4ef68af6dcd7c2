# The package runs on systems that boot, through kills, reboots, an upgrade and late disks.
# Needs: linux root git-history npm curl ip pgrep
# Needs for long: systemd-nspawn debian-system

build_release
build_last_release
scripts/systemd_test.sh "$release" "$last_release"
