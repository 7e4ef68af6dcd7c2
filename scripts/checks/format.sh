# Go files are formatted.

files=$(gofmt -l .)
[ -z "$files" ] || { echo "run gofmt -w on:"; echo "$files"; exit 1; }
