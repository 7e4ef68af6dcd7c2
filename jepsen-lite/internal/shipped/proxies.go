//go:build linux

package shipped

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"tally/internal/launch"
	"tally/internal/launch/readyz"
)

// proxyTimeout limits the start and the end of a proxy.
const proxyTimeout = 20 * time.Second

// proxy is a process of nginx or HAProxy. Only its addresses and paths differ from the settings in
// deploy/.
type proxy struct {
	name    string
	url     string
	process *launch.Process
}

// startProxy starts a program, and waits until a node answers through it. number tells the proxies
// of a run apart.
func startProxy(ctx context.Context, config Config, program string, number int) (*proxy, error) {
	// Each proxy has its own loopback address, so that its ports are free.
	host := fmt.Sprintf("127.78.%d.%d", os.Getpid()%200+1, number)
	p := &proxy{name: fmt.Sprint(program, "-", number), url: "http://" + host + ":8100"}
	dir := filepath.Join(config.Dir, "proxies", p.name)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}

	var file string
	var args, replacements []string
	switch program {
	case Nginx:
		file = nginxSettings
		args = []string{"-g", "daemon off; master_process off; pid " + dir + "/nginx.pid; error_log stderr warn;", "-c"}
		replacements = []string{"listen 80;", "listen " + host + ":8100;", "/var/cache", dir, "\nhttp {", "\nhttp { " + nginxPaths(dir)}
	case HAProxy:
		file = haproxySettings
		args = []string{"-db", "-n", "400", "-f"}
		replacements = []string{"bind :80", "bind " + host + ":8100", "bind :6379", "bind " + host + ":6380"}
	}
	for i, node := range config.Nodes {
		replacements = append(replacements,
			fmt.Sprintf("10.0.0.%d:8101", i+1), strings.TrimPrefix(node.URL, "http://"),
			fmt.Sprintf("10.0.0.%d:6381", i+1), node.Redis)
	}
	text, err := os.ReadFile(filepath.Join(sourceDir(config.Dir), file))
	if err != nil {
		return nil, err
	}
	local := strings.NewReplacer(replacements...).Replace(string(text))
	if strings.Contains(local, " 10.0.0.") || !strings.Contains(local, host) {
		return nil, fmt.Errorf("%s has addresses that the run cannot replace", file)
	}
	settings := filepath.Join(dir, filepath.Base(file))
	if err := os.WriteFile(settings, []byte(local), 0o644); err != nil {
		return nil, err
	}

	log := filepath.Join(config.Dir, "logs", p.name+".log")
	if p.process, err = launch.Start(log, nil, program, append(args, settings)...); err != nil {
		return nil, err
	}
	direct := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	if err := readyz.Wait(ctx, direct, p.url, readyz.Writes, proxyTimeout); err != nil {
		return nil, errors.Join(fmt.Errorf("%s is not ready: %w", p.name, err), p.close())
	}
	return p, nil
}

// nginxPaths returns the settings with which nginx writes only to dir.
func nginxPaths(dir string) string {
	var settings strings.Builder
	settings.WriteString("access_log off;")
	for _, name := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		fmt.Fprintf(&settings, " %s_temp_path %s;", name, dir)
	}
	return settings.String()
}

// close ends the proxy. It returns an error if the proxy has ended before.
func (p *proxy) close() error {
	if exit, ended := p.process.Exit(); ended {
		return fmt.Errorf("%s has ended with %v: %s", p.name, exit, exit.Output)
	}
	_, err := p.process.End(syscall.SIGKILL, proxyTimeout)
	return err
}
