package serve

import (
	"fmt"
	"net"
	"net/url"
	"os"
	"strings"

	"tally/server"
)

// printQuickStart prints commands to try.
func (p *Program) printQuickStart(url string, config server.Config) {
	token := ""
	if config.Identity == server.IdentityJWT {
		token = `-H "Authorization: Bearer $TOKEN" `
	}
	text := fmt.Sprintf(`Tally is running. Try in another terminal:

  curl -X POST %[2]s%[1]s/v1/groups/room/counters/likes/increase
  curl %[2]s%[1]s/v1/groups/room/counters
  curl %[2]s%[1]s/v1/cluster

`, url, token)
	if strings.HasPrefix(url, "https:") {
		text += "If curl does not know the CA of the certificate, add --cacert FILE.\n\n"
	}
	if p.isInContainer() {
		text += containerAdvice(url, config)
	}
	fmt.Fprint(WithTimeout(p.Stdout), text)
}

// isInContainer looks for the marks that Docker, Podman and similar programs leave in a container.
func (p *Program) isInContainer() bool {
	_, docker := os.Stat("/.dockerenv")
	_, podman := os.Stat("/run/.containerenv")
	return docker == nil || podman == nil || p.getenv("container") != ""
}

// containerAdvice returns the flags that make a node reachable from outside its container. It
// returns "" if the node is already reachable, or if a proxy in front of it is meant to be.
func containerAdvice(nodeURL string, config server.Config) string {
	host, port, _ := net.SplitHostPort(config.HTTPAddr)
	advertised, err := url.Parse(nodeURL)
	if err != nil || config.TLSTerminated || host != "localhost" && !net.ParseIP(host).IsLoopback() {
		return ""
	}
	if port == "0" {
		port = advertised.Port()
	}
	flags := "--http-addr :" + port
	if config.AdvertiseHTTPURL == "" {
		flags += fmt.Sprintf(" --advertise-http-url %s://localhost:%s", advertised.Scheme, port)
	}
	warning := ""
	if config.Identity != server.IdentityJWT || config.HTTPTLSCert == "" {
		flags += " --insecure"
		warning = fmt.Sprintf("--insecure lets the node listen without TLS or tokens, so publish its port only to your\n"+
			"own machine: docker run -p 127.0.0.1:%s:%[1]s ...\n\n", port)
	}
	return fmt.Sprintf(`The node listens only on the loopback address of its container, so these commands cannot
connect from outside, even through a published port. To make the node reachable, add these
arguments after the name of the image:

  serve %s

%s`, flags, warning)
}
