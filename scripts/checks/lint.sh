# golangci-lint finds nothing in Go code.

linter=github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.16.0
packages=$(tagged_packages)

for module in . $(other_modules); do go -C "$module" run "$linter" run ./...; done
# shellcheck disable=SC2086 # folders are words
go run "$linter" run --build-tags "$tags" $packages
