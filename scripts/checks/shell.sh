# ShellCheck finds nothing in the scripts.
# Needs: shellcheck

shellcheck --external-sources scripts/*.sh scripts/lib/*.sh .ci/run
# The checks run with set -e, and with the variables of lib/check.sh.
shellcheck --shell bash --exclude SC2154,SC2164 scripts/checks/*.sh
