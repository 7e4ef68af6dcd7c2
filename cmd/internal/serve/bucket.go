package serve

import (
	"strings"

	"github.com/spf13/pflag"

	"tally/server"
)

// BucketFlags defines the flags that say how to reach a bucket. The commands that read an archive
// have them, too.
func BucketFlags(f *pflag.FlagSet, c *server.Config) {
	f.StringVar(&c.BackupEndpoint, "backup-endpoint", c.BackupEndpoint, "`URL` of the S3 service, required for a bucket; the credentials come from the environment variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	f.StringVar(&c.BackupRegion, "backup-region", c.BackupRegion, "`region` of the bucket (default: looked up from the S3 service)")
	f.StringVar(&c.BackupURLStyle, "backup-url-style", c.BackupURLStyle, "`style` of S3 URLs, which says where the bucket name goes: auto, path or host")
	f.BoolVar(&c.BackupInstanceRole, "backup-instance-role", c.BackupInstanceRole, "if the environment has no S3 credentials, get them from the cloud's metadata service")
}

// BucketKeys returns the credentials in the variables that all tools for S3 read. They are no flags,
// because other users of the machine can read those.
func BucketKeys(environ []string) (keys server.BucketKeys) {
	for _, entry := range environ {
		switch name, value, _ := strings.Cut(entry, "="); name {
		case "AWS_ACCESS_KEY_ID":
			keys.ID = value
		case "AWS_SECRET_ACCESS_KEY":
			keys.Secret = value
		case "AWS_SESSION_TOKEN":
			keys.SessionToken = value
		}
	}
	return keys
}
