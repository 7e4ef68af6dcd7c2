package surge

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"

	"tally/bench/internal/rig"
	"tally/internal/launch"
	"tally/internal/system/certs"
)

const (
	shippedSettings = "deploy/haproxy/haproxy.cfg"
	// Proxies call from addresses of their own, because nodes prefer the address of a service.
	proxySources = "127.0.1.0/24"
	// filesPerConnection is what docs/operating/proxies.md advises for crowds.
	filesPerConnection = 10
)

// proxies are processes of HAProxy on the callers' core. There are several if one may not open
// enough files.
type proxies struct {
	addrs     []string
	caFile    string // empty without TLS
	processes []*exec.Cmd
}

// start returns when all proxies listen. The caller must call kill, even after an error.
func (p *proxies) start(ctx context.Context, on *rig.Rig, t *rig.Tally, s subject) error {
	shipped, readErr := os.ReadFile(shippedSettings)
	files, limitErr := filesMax()
	if err := errors.Join(readErr, limitErr); err != nil {
		return err
	}
	places, err := on.NewNodes(1 + s.connections*filesPerConnection/files)
	if err != nil {
		return err
	}
	var tlsOptions string
	if s.tls {
		if tlsOptions, err = p.makeCertificate(t.Dir()); err != nil {
			return err
		}
	}
	for i, place := range places {
		settings, err := localSettings(string(shipped), place.HTTPAddr+tlsOptions, fmt.Sprint("127.0.1.", i+1), t.Nodes)
		if err != nil {
			return err
		}
		if err := p.startOne(ctx, s, place, settings); err != nil {
			return fmt.Errorf("HAProxy: %w", err)
		}
	}
	return nil
}

// makeCertificate returns the options of "bind" for TLS.
func (p *proxies) makeCertificate(dir string) (string, error) {
	if err := certs.Make(dir, []string{"proxy"}, []string{"127.0.0.1"}); err != nil {
		return "", err
	}
	p.caFile = certs.CAFile(dir)
	cert := certs.CertFile(dir, "proxy")
	err := os.Rename(certs.KeyFile(dir, "proxy"), cert+".key") // where HAProxy looks for it
	return " ssl crt " + cert, err
}

// localSettings returns the shipped settings for HTTP, with the addresses of this run.
func localSettings(shipped, bind, source string, nodes []*launch.Node) (string, error) {
	settings, _, _ := strings.Cut(shipped, "listen tally_redis")
	replacements := []string{"bind :80 ", "source " + source + "\n    bind " + bind + " "}
	for i, n := range nodes {
		replacements = append(replacements, fmt.Sprintf("10.0.0.%d:8101", i+1), n.HTTPAddr)
	}
	settings = strings.NewReplacer(replacements...).Replace(settings)
	if strings.Contains(settings, " 10.0.0.") || strings.Contains(settings, "bind :") {
		return "", fmt.Errorf("%s has addresses that the benchmark cannot replace", shippedSettings)
	}
	return settings, nil
}

func (p *proxies) startOne(ctx context.Context, s subject, place *launch.Node, settings string) error {
	file := place.DataDir + ".cfg"
	if err := os.WriteFile(file, []byte(settings), 0o600); err != nil {
		return err
	}
	// Package launch cannot start a session. setpriv ends the proxy if this process is killed.
	command := s.apart("setpriv", "--pdeathsig", "KILL", "haproxy", "-db", "-f", file)
	process := exec.Command(command[0], command[1:]...)
	process.Stderr = os.Stderr // says when a node is marked as down
	if err := process.Start(); err != nil {
		return err
	}
	p.processes = append(p.processes, process)
	p.addrs = append(p.addrs, place.HTTPAddr)
	return rig.Until(ctx, func(ctx context.Context) error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", place.HTTPAddr)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

func (p *proxies) pids() (pids []int) {
	for _, process := range p.processes {
		pids = append(pids, process.Process.Pid)
	}
	return pids
}

func (p *proxies) kill() {
	for _, process := range p.processes {
		_ = process.Process.Kill()
		_ = process.Wait() // it reports the signal
	}
}

// filesMax returns how many files a process may open.
func filesMax() (int, error) {
	var limit syscall.Rlimit
	err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit)
	return int(limit.Cur), err // Go has raised it to the hard limit, as HAProxy does
}
