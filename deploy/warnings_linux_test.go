package deploy

import (
	"os/exec"
	"strings"
	"testing"

	"tally/internal/testkit/need"
)

func TestHAProxyAcceptsTheShippedFileWithoutWarnings(t *testing.T) {
	need.Program(t, "haproxy")
	// -dW makes every warning an error.
	if output, err := exec.CommandContext(t.Context(), "haproxy", "-dW", "-c", "-f", "haproxy/haproxy.cfg").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, output)
	}
}

func TestNginxAcceptsTheShippedFilesWithoutWarnings(t *testing.T) {
	need.Program(t, "nginx")
	s := siteWithoutNode(t)
	s.write("redis.conf", s.localSettings("nginx/redis.conf", "listen 6379;", "listen "+s.node.PeerAddr+";"))
	settings := s.write("nginx.conf", s.localNginx("nginx/nginx.conf", "#include redis.conf;", "include redis.conf;"))
	// With -q, nginx prints only warnings and errors.
	output, err := exec.CommandContext(t.Context(), "nginx", "-t", "-q", "-e", "stderr", "-g", s.nginxProcess(), "-c", settings).CombinedOutput()
	if err != nil || strings.TrimSpace(string(output)) != "" {
		t.Errorf("%v\n%s", err, output)
	}
}
