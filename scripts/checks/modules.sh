# The files go.mod and go.sum are tidy.

go mod verify
for module in . $(other_modules); do go -C "$module" mod tidy -diff; done
