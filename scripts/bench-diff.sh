#!/usr/bin/env bash
# Compares the micro-benchmarks of the working tree with those of a commit. The default is
# HEAD if the tree has changes, otherwise the commit before HEAD:
#
#   scripts/bench-diff.sh [commit]
#
# Both run six times in turn, so that other load on the machine affects them equally.
# benchstat shows the differences that are greater than the noise. The exit code is 0
# whatever the results are. Allocations are exact. Times mean little on a busy machine, so
# the load average is printed too. It takes two to three minutes.

set -u
unset CDPATH
cd "$(dirname "$0")/.." || exit 1

benchstat=golang.org/x/perf/cmd/benchstat@v0.0.0-20260908200009-22c9c6c9d4da
turns=6

# Packages and their benchmarks. Each benchmark takes a second at most.
benchmarks='
./fsm       ^Benchmark(Apply|ApplyWithKeys|Read|AppendCommand|DecodeCommand)$
./internal/events/watch     ^BenchmarkPublish
./httpapi   ^Benchmark(Handler|EncodeEvents)$
./cluster/internal/message ^BenchmarkReply$
./internal/replication/storage   ^BenchmarkStoreLogs$
./internal/replication/peer      ^BenchmarkCallsOverLoopback$
./internal/overload/ratelimit ^Benchmark(Admit|Note|AdmitAndNote)$
'

commit=${1:-}
if [ -z "$commit" ]; then
  commit=HEAD
  if git diff --quiet HEAD -- '*.go'; then commit=HEAD~1; fi
fi
commit=$(git rev-parse --verify --short "$commit^{commit}") || exit 1

dir=$(mktemp -d) || exit 1
trap 'rm -rf "$dir"' EXIT
mkdir "$dir/before" || exit 1
scripts/sources.sh "$commit" "$dir/before" || exit 1

# build makes the test binaries of a tree. Packages that an older tree lacks are skipped.
build() { # $1: before or after, $2: the tree
  local package
  while read -r package _; do
    [ -z "$package" ] || (cd "$2" && go test -c -o "$dir/$1-$(basename "$package")" "$package") ||
      echo "$1: $package does not build and is skipped" >&2
  done <<<"$benchmarks"
}

# run measures every benchmark of a tree once.
run() { # $1: before or after, $2: the tree
  local package which
  while read -r package which; do
    [ -x "$dir/$1-$(basename "$package")" ] || continue
    (cd "$2/$package" && "$dir/$1-$(basename "$package")" -test.run '^$' -test.bench "$which" -test.benchmem -test.benchtime 50ms) >>"$dir/$1.txt" ||
      echo "$1: a benchmark of $package failed" >&2
  done <<<"$benchmarks"
}

echo "before: $commit; after: the working tree; load average $(cut -d' ' -f1-3 /proc/loadavg 2>/dev/null)"
build before "$dir/before"
build after .
for _ in $(seq $turns); do
  run before "$dir/before"
  run after .
done
echo "load average at the end $(cut -d' ' -f1-3 /proc/loadavg 2>/dev/null)"
(cd "$dir" && go run "$benchstat" before=before.txt after=after.txt)
