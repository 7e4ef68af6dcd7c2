# The package for arm64 runs under QEMU, in one cluster with two nodes of this machine's package.
# Needs: linux git-history npm qemu-aarch64

release=$TEST_WORK/arm64
mapfile -t platforms < <(printf 'linux-%s\n' arm64 "$(go env GOHOSTARCH)" | sort -u)
scripts/release.sh 0.9.0-test.1 "$release" "${platforms[@]}" >/dev/null
for archive in "$release"/tally_*_linux_*.tar.gz; do tar -x -f "$archive" -C "$release"; done
named ./deploy TestPackageForARM64 -tags packages -unpacked "$release/tally_0.9.0-test.1_linux_"
