package main

import (
	"os"

	"tally/cmd/internal/process"
	"tally/cmd/internal/serve"
)

func main() {
	program := serve.Program{Environ: os.Environ(), Stdout: os.Stdout, Stderr: os.Stderr, Exit: process.Exit, Configure: configure}
	process.Exit(program.Run(process.UntilSignal(), os.Args[1:]))
}
