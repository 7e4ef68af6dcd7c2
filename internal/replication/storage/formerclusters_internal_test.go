package storage

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// setAsideCluster gives the data directory the data of a cluster, and sets that data aside.
func setAsideCluster(t *testing.T, config Config, clusterID string) (folder string) {
	t.Helper()
	store, err := Open(config)
	must(t, err)
	identity, _, err := store.Identity.Load()
	must(t, err)
	identity.ClusterID = clusterID
	must(t, store.Identity.Save(identity))
	must(t, store.Close())
	folder, err = SetAside(config.Dir)
	must(t, err)
	return folder
}

func wantFormerClusters(t *testing.T, config Config, want ...string) {
	t.Helper()
	store, err := Open(config)
	must(t, err)
	var got []string
	for cluster := range store.Folders()(nil) {
		got = append(got, cluster)
	}
	must(t, store.Close())
	if !slices.Equal(got, want) {
		t.Errorf("the former clusters are %q, want %q", got, want)
	}
}

func TestFormerClustersAreThoseThatWereSetAside(t *testing.T) {
	config := usedDirectory(t)
	wantFormerClusters(t, config)
	setAsideCluster(t, config, "") // the node has not entered a cluster
	wantFormerClusters(t, config)

	first := setAsideCluster(t, config, "00a1b2c3d4e5f60718293a4b5c6d7e8f")
	wantFormerClusters(t, config, "00a1b2c3")
	second := setAsideCluster(t, config, "ffeeddccbbaa99887766554433221100")
	wantFormerClusters(t, config, "ffeeddcc", "00a1b2c3")

	// A folder receives a number if its name is already used.
	must(t, os.Rename(second, second+"-2"))
	wantFormerClusters(t, config, "ffeeddcc", "00a1b2c3")
	must(t, os.RemoveAll(first))
	wantFormerClusters(t, config, "ffeeddcc")
}

// A former cluster can be stopped by a restored one, so a name that is only similar must not count.
func TestOtherFoldersNameNoFormerCluster(t *testing.T) {
	config := usedDirectory(t)
	for _, name := range []string{"00a1b2c3", "copy-cluster-00a1b2c", "copy-cluster-00a1b2c3d", "copy-cluster-original"} {
		must(t, os.MkdirAll(filepath.Join(config.Dir, setAsideDir, name), 0o700))
		must(t, os.WriteFile(filepath.Join(config.Dir, setAsideDir, name, identityFile), nil, 0o600))
	}
	wantFormerClusters(t, config)
}
