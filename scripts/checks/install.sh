# The program and the clients install from a release and from git, and clients can be generated.
# Needs: git-history node npm curl newest-python asyncio-python

build_release
scripts/install_test.sh "$release"
