package server

import (
	"bytes"
	"net"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
)

func TestOwnNameThatResolvesToLoopback(t *testing.T) {
	for _, test := range []struct {
		addr, bound string
		warns       bool
	}{
		{"db1.example.org:9101", "127.0.1.1", true},
		{"db1:9101", "::1", true},
		{"db1.example.org:9101", "10.0.0.1", false},
		{"localhost:9101", "127.0.0.1", false},
		{"n1.localhost:9101", "127.0.0.1", false},
		{"127.0.1.1:9101", "127.0.1.1", false},
		{":9101", "::", false},
	} {
		var log bytes.Buffer
		n := &Node{logger: hclog.New(&hclog.LoggerOptions{Output: &log})}
		n.warnOfLoopbackName(test.addr, "peer-addr", &net.TCPAddr{IP: net.ParseIP(test.bound), Port: 9101})
		if got := log.String(); (got != "") != test.warns || test.warns && !strings.Contains(got, "resolves_to="+test.bound) && !strings.Contains(got, `"`+test.bound) {
			t.Errorf("%s on %s: logged %q", test.addr, test.bound, got)
		}
	}
}
