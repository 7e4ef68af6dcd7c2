//go:build !jepsen

package main

import "tally/server"

// configure does nothing in a normal build. See hooks_jepsen.go for the test build's version.
func configure(*server.Config, []string) error { return nil }
