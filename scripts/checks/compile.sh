# The packages of tally compile.

# Go commands that run side by side each compile what the cache lacks. This fills the cache for the
# checks that follow, and unlike go build, it links nothing.
GOGC=400 go list -export ./cmd/tally >/dev/null
