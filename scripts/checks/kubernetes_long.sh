# The manual's commands for the chart: upgrades, rollbacks, and rotations of keys and of the CA.
# Needs: linux root git-history etcd ip openssl npm
# Needs: kube-apiserver kube-controller-manager kubectl helm coredns

build_release
last_chart=$(scripts/releases.sh | tail -n 1)/deploy/helm/tally
named ./deploy/helm TestManual -tags kubernetes -v -timeout 30m -release "$release" -last-chart "$last_chart"
