# The chart of a release installs, and its pods run as processes.
# Needs: linux root git-history etcd ip openssl npm
# Needs: kube-apiserver kube-controller-manager kubectl helm coredns docker-compose

build_release
TEST_TIER=all go test -vet=off -tags kubernetes -count 1 -v -skip '^TestManual$' ./deploy/helm -release "$release"
