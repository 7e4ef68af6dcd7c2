package serve

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"tally/server"
)

func TestDataInPrivateDirectoryOfTheUnit(t *testing.T) {
	root := realPath(t.TempDir())
	if err := os.Mkdir(filepath.Join(root, "tmp"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("tmp", filepath.Join(root, "link")); err != nil {
		t.Fatal(err)
	}
	t.Chdir(root)
	mountsOf := func(unit string) string {
		return "20 1 8:1 / / ro - ext4 /dev/sda1 rw\n" +
			"21 20 0:30 / " + root + "/tmp rw - tmpfs tmpfs rw\n" +
			"22 21 0:30 /systemd-private-0123456789abcdef0123456789abcdef-" + unit + "-Ab3dEf/tmp " + root + "/tmp rw - tmpfs tmpfs rw\n" +
			"23 22 8:2 /kept " + root + "/tmp/my\\040disk rw - ext4 /dev/sdb1 rw\n"
	}
	packaged := mountsOf(packagedUnit)
	for name, test := range map[string]struct{ mounts, data, archive, refusal, warning string }{
		"data":                       {mounts: packaged, data: "tmp/tally", refusal: "data-dir tmp/tally is in a private"},
		"the directory itself":       {mounts: packaged, data: root + "/tmp", refusal: "data-dir"},
		"data behind a link":         {mounts: packaged, data: "link/new/tally", refusal: "data-dir"},
		"an archive":                 {mounts: packaged, data: "lib", archive: "tmp/archive", warning: "setting=backup-to"},
		"a bucket":                   {mounts: packaged, data: "lib", archive: "s3://bucket/../../tmp/a"},
		"a similar name":             {mounts: packaged, data: "tmp2"},
		"a disk inside it":           {mounts: packaged, data: "tmp/my disk/tally"},
		"another unit":               {mounts: mountsOf("ci-agent.service"), data: "tmp/tally", warning: "unit=ci-agent.service"},
		"a shared /tmp":              {mounts: "21 20 0:30 / " + root + "/tmp rw - tmpfs tmpfs rw\n", data: "tmp/tally"},
		"a system without that list": {data: "tmp/tally"},
	} {
		var log output
		err := checkPrivateDirectories(server.Config{DataDir: test.data, BackupTo: test.archive}, test.mounts, hclog.New(&hclog.LoggerOptions{Output: &log}))
		if (err == nil) != (test.refusal == "") || err != nil && !strings.Contains(err.Error(), test.refusal) {
			t.Errorf("%s: got the error %v, want %q", name, err, test.refusal)
		}
		if got := log.String(); (got == "") != (test.warning == "") || !strings.Contains(got, test.warning) {
			t.Errorf("%s: logged %q, want %q", name, got, test.warning)
		}
	}
}
