# The packages install on machines of their own.
# Needs: linux root git-history dpkg rpm systemctl ip pgrep curl python3 openssl restic npm

release=$TEST_WORK/packages
[ -e "$release/SHA256SUMS" ] || scripts/release.sh 0.9.0-test.1 "$release" "linux-$(go env GOHOSTARCH)" >/dev/null
go -C deploy/packages vet .
scripts/package_test.sh "$release"
