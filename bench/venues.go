package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"tally/bench/internal/rig"
	"tally/bench/internal/wire"
	"tally/internal/access/identity"
	"tally/internal/launch"
	"tally/internal/system/certs"
)

// The systems of the benchmark "audience".

// A carrier is how viewers get their values.
type carrier int

const (
	byStream carrier = iota
	bySocket
	byHTTP2
)

const plainQuery = `{"reads":[{"group":"live"}]}`

// socketVenue is plainVenue with WebSockets.
func (b *bench) socketVenue(ctx context.Context) (*venue, error) {
	s, err := b.plainVenue(ctx)
	if err == nil {
		dial := toFirst([]string{s.nodes[0].HTTPAddr, s.nodes[1].HTTPAddr, s.nodes[2].HTTPAddr}, false)
		s.open = overSocket(socketConfig{dial: dial, kind: "query", body: func(int) string { return plainQuery }})
	}
	return s, err
}

// plainVenue is a cluster whose viewers stream one group from a follower. Likes go to the leader.
func (b *bench) plainVenue(ctx context.Context) (*venue, error) {
	tally, err := b.tally(ctx, "tally", b.program)
	if err != nil {
		return nil, err
	}
	leader, err := tally.leader(ctx)
	if err != nil {
		return nil, err
	}
	nodes := slices.Concat(tally.Nodes[leader+1:], tally.Nodes[:leader+1]) // the leader is last
	request := streamRequest("POST", "/v1/query", plainQuery)
	return &venue{
		nodes: nodes, measured: nodes[0],
		open: overHTTP1(toFirst([]string{nodes[0].HTTPAddr, nodes[1].HTTPAddr, nodes[2].HTTPAddr}, false), func(int) []byte { return request }),
		like: func(total func() int64) wire.Sender {
			return wire.Over([]string{nodes[2].HTTPAddr}, writers, func(int) []byte {
				total()
				return wire.HTTPRequest("POST", "/v1/groups/live/counters/likes/increase", "")
			}, wire.ReadHTTP)
		},
	}, nil
}

const (
	pageRules = `
- {groups: [live], may: [read, watch, contributors]}
- {groups: [live], keys: [viewers], may: [contribute], max: 1, ttl: 30s}`
	// The age is that of the personal part, which is the slowest.
	pageQuery = `{"reads":[{"group":"live","keys":["likes"],"user":"viewer-%d"},{"group":"live","contributors":"likes","limit":5},` +
		`{"group":"live","keys":["viewers"]},{"group":"live","present":"viewers"}]}`
	pageSecret = "the secret of a benchmark, with enough bytes"
)

// pageVenue is plainVenue as browsers use it: with TLS, a token, "my like", the top five and
// presence. A node speaks only HTTP/1.1, so for HTTP/2 nginx is in front of it.
func (b *bench) pageVenue(ctx context.Context, by carrier) (*venue, error) {
	s, err := b.plainVenue(ctx)
	if err != nil {
		return nil, err
	}
	node := s.measured
	dir := filepath.Dir(node.DataDir)
	secret, rules, cert, keyFile := filepath.Join(dir, "secret"), filepath.Join(dir, "rules.yaml"), certs.CertFile(dir, "n1"), certs.KeyFile(dir, "n1")
	err = errors.Join(os.WriteFile(secret, []byte(pageSecret), 0o600), os.WriteFile(rules, []byte(pageRules), 0o600),
		certs.Make(dir, []string{"n1"}, []string{"127.0.0.1"}), node.Kill())
	key, keyErr := identity.ReadSecret(secret)
	if err = errors.Join(err, keyErr); err != nil {
		return nil, err
	}
	node.Command = append(node.Command, "--identity", "jwt", "--jwt-secret-file", secret, "--user-rules-file", rules)
	if by != byHTTP2 {
		node.Command = append(node.Command, "--http-tls-cert", cert, "--http-tls-key", keyFile)
	}
	if err := node.Start(); err != nil {
		return nil, err
	}
	query := func(viewer int) string { return fmt.Sprintf(pageQuery, viewer) }
	token := func(viewer int, life time.Duration) string {
		token, _ := identity.Mint(key, identity.Claims{User: fmt.Sprint("viewer-", viewer), Issued: time.Now(), Expires: time.Now().Add(life)}) // without one, the node refuses
		return token
	}
	request := func(viewer int) []byte {
		return streamRequest("POST", "/v1/query", query(viewer), "Authorization: Bearer "+token(viewer, time.Hour))
	}
	s.open = overHTTP1(toFirst([]string{node.HTTPAddr}, true), request)
	if by == bySocket {
		s.open = overSocket(socketConfig{dial: toFirst([]string{node.HTTPAddr}, true), kind: "query", body: query, token: token})
	}
	if by == byHTTP2 {
		s.proxy, err = b.nginx(ctx, "", fmt.Sprintf(` ssl http2; ssl_certificate %s; ssl_certificate_key %s;
			location / { proxy_pass http://%s; proxy_http_version 1.1; proxy_buffering off; }`, cert, keyFile, node.HTTPAddr))
		if err != nil {
			return nil, err
		}
		s.nodes, s.open = append(s.nodes, s.proxy), overHTTP2(s.proxy.HTTPAddr, request)
	}
	leader := s.nodes[2].HTTPAddr
	s.like = func(total func() int64) wire.Sender {
		return wire.Over([]string{leader}, writers, func(int) []byte {
			return wire.HTTPRequest("POST", fmt.Sprintf("/v1/groups/live/counters/likes/contributions/viewer-%d/increase", total()%int64(b.viewers)), "")
		}, wire.ReadHTTP)
	}
	return s, rig.Until(ctx, func(ctx context.Context) error {
		stream, err := s.open(ctx, 0, 0)
		if err == nil {
			err = stream.Close()
		}
		return err
	}, node)
}

const (
	nchanModule = "/usr/lib/nginx/modules/ngx_nchan_module.so"
	// Nchan sends every message to every viewer, so it gets only as many as a node would send.
	nchanRate = 5
)

func hasNchan() bool {
	_, err := os.Stat(nchanModule)
	if err != nil {
		fmt.Println("Nchan is left out. Debian has it as libnginx-mod-nchan.")
	}
	return err == nil
}

// nchanVenue is one Nchan, whose messages are as long as those of a node.
func (b *bench) nchanVenue(ctx context.Context) (*venue, error) {
	n, err := b.nginx(ctx, "load_module "+nchanModule+";", `;
		location /like { nchan_publisher; nchan_channel_id live; nchan_message_buffer_length 1; }
		location /live { nchan_subscriber eventsource; nchan_channel_id live; }`)
	if err != nil {
		return nil, err
	}
	request := streamRequest("GET", "/live", "")
	return &venue{
		nodes: []*launch.Node{n}, measured: n,
		open: overHTTP1(toFirst([]string{n.HTTPAddr}, false), func(int) []byte { return request }),
		like: func(total func() int64) wire.Sender {
			return wire.Over([]string{n.HTTPAddr}, 1, func(int) []byte {
				return wire.HTTPRequest("POST", "/like", fmt.Sprintf(`{"changed":{"0":{"group":"live","revision":1234,"counters":{"likes":%d}}}}`, total()))
			}, func(r *bufio.Reader) error {
				response, err := http.ReadResponse(r, nil)
				if err == nil {
					_, err = io.Copy(io.Discard, response.Body) // the status is 201 or 202
				}
				return err
			})
		},
	}, nil
}

// nginx starts one process of nginx. server continues its directive "listen".
func (b *bench) nginx(ctx context.Context, modules, server string) (*launch.Node, error) {
	nodes, err := b.NewNodes(1)
	if err != nil {
		return nil, err
	}
	n := nodes[0]
	dir := filepath.Dir(n.DataDir)
	var paths strings.Builder
	for _, name := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		fmt.Fprintf(&paths, "%s_temp_path %s;", name, dir)
	}
	config := fmt.Sprintf(`%s daemon off; master_process off; pid nginx.pid; error_log stderr; events { worker_connections %d; multi_accept on; }
		http { access_log off; %s server { listen %s backlog=4096%s } }`, modules, b.viewers*22/10+100, paths.String(), n.HTTPAddr, server)
	path := filepath.Join(dir, "nginx.conf")
	// Go has raised its own limit of open files, but not that of its children.
	n.Command = []string{"sh", "-c", `ulimit -n "$(ulimit -Hn)"; exec nginx -p "$0" -c "$1"`, dir, path}
	if err := errors.Join(os.WriteFile(path, []byte(config), 0o600), n.Start()); err != nil {
		return nil, err
	}
	return n, rig.Until(ctx, func(ctx context.Context) error {
		conn, err := net.Dial("tcp", n.HTTPAddr)
		if err == nil {
			err = conn.Close()
		}
		return err
	}, n)
}
