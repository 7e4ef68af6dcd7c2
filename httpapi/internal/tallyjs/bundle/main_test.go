package main

import (
	"bytes"
	"os"
	"testing"
)

func TestCommittedScriptIsCurrent(t *testing.T) {
	want, err := bundle("../../../../sdk/js/src")
	if err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile("../tally.min.js")
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, want) {
		t.Error("tally.min.js does not match sdk/js/src; run: go generate ./httpapi/internal/tallyjs")
	}
}
