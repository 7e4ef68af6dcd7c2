# scripts/release.sh makes the packages, which install, packages and kubernetes then use.
# Needs: git-history npm

build_release
