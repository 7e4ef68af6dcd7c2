//go:build race

package scenario

// raceDetector means that the tests run under the race detector.
const raceDetector = true
