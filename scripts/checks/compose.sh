# The Dockerfile builds, and Compose runs it with the commands of the manual, on Podman's engine.
# Needs: linux root git-history npm curl ip openssl docker-compose
# Needs for long: podman skopeo debian-system

build_release
build_last_release
scripts/compose_test.sh "$release" "$last_release"
