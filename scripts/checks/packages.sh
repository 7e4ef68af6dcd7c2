# The packages install on machines of their own.
# Needs: linux root git-history dpkg rpm systemctl ip pgrep curl python3 openssl restic npm

build_release
go -C deploy/packages vet .
scripts/package_test.sh "$release"
