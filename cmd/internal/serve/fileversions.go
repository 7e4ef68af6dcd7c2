package serve

import "os"

// fileVersions describes the regular files that a reload reads, by their paths. Other files, such as
// pipes, can be read only once.
type fileVersions map[string]os.FileInfo

// reloadedFiles returns the current versions of the files.
func (s *settings) reloadedFiles() fileVersions {
	c := &s.Node
	paths := append([]string{
		s.ConfigFile, c.UserRulesFile, c.RevokedTokensFile, c.JWTSecretFile, c.JWTSecondSecretFile, c.GuestSecretFile,
		c.GuestSecondSecretFile, c.UserSigKeyFile, c.UserSigSecondKeyFile,
	}, c.JWTKeyFiles...)
	versions := fileVersions{}
	for _, path := range paths { // certificates are missing here, because they reload by themselves
		info, err := os.Stat(path)
		if err == nil && info.Mode().IsRegular() {
			versions[path] = info
		}
	}
	return versions
}

// haveChanged reports whether a file has been written or replaced. A deleted file does not count,
// because a reload would fail.
func (v fileVersions) haveChanged() bool {
	for path, before := range v {
		now, err := os.Stat(path)
		if err == nil && (!os.SameFile(before, now) || !now.ModTime().Equal(before.ModTime()) || now.Size() != before.Size()) {
			return true
		}
	}
	return false
}
