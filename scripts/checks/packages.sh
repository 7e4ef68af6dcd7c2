# The packages install on machines of their own.
# Needs: linux root git-history dpkg rpm systemctl ip pgrep curl python3 openssl restic npm promtool amtool

build_release
go -C deploy/packages vet .
go -C deploy/packages test -count 1 .
scripts/package_test.sh "$release"
