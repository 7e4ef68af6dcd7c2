package history

// RestoresFile, in the folder of a run, has the Restores of its archive as JSON.
const RestoresFile = "restores.json"

// Restores is what the test build has read from an archive, after all nodes have stopped cleanly.
type Restores struct {
	Series int `json:"series"`
	// Problems is what a check of the archive reports, and why a restore has failed.
	Problems []string        `json:"problems"`
	States   []RestoredState `json:"states"`
}

// RestoredState is the result of a restore to a revision.
type RestoredState struct {
	Revision uint64               `json:"revision"`
	Groups   map[string][]Counter `json:"groups"`
}
