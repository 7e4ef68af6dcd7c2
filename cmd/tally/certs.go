package main

import (
	"os"
	"time"

	"github.com/spf13/cobra"

	"tally/internal/system/certs"
)

func (p *program) certsCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "certs DIR",
		Short: "Create TLS certificates for the nodes",
		Long: `Create a certificate for each node, with which nodes authenticate each other and serve clients. The certificate
authority (CA) is kept in DIR, and is created if there is none. Run the command again for new nodes, and to renew
certificates. Node certificates are valid for two years, and the CA for ten.

Copy ca.crt, ID.crt and ID.key to each node. Keep ca.key secret: it can sign certificates for any node.`,
		Example: `  tally certs tls --nodes n1,n2,n3
  tally serve --node-id n1 --peer-tls-ca tls/ca.crt --peer-tls-cert tls/n1.crt --peer-tls-key tls/n1.key

  # One more node, with the names at which clients call it (--http-tls-cert and --http-tls-key)
  tally certs tls --nodes n4 --host db4.example.org --host 10.0.0.4`,
		Args: arguments(1, 1, "DIR --nodes n1,n2,n3"),
	}
	nodes := c.Flags().StringSlice("nodes", nil, "`IDs` of the nodes; required")
	hosts := c.Flags().StringSlice("host", nil, "additional host `name` or IP address in the certificates; repeatable")
	c.RunE = func(_ *cobra.Command, args []string) error {
		if len(*nodes) == 0 {
			return usagef("set --nodes, for example --nodes n1,n2,n3")
		}
		dir := args[0]
		note := "Certificate authority for all nodes: " + certs.CAFile(dir)
		if _, err := os.Stat(certs.CAFile(dir)); err != nil {
			note = "Created the certificate authority " + certs.CAFile(dir) + ". Nodes that trust a different CA refuse these certificates."
		}
		if err := certs.Make(dir, *nodes, *hosts); err != nil {
			return usageError{err}
		}
		return p.printCertificates(dir, *nodes, note)
	}
	return c
}

func (p *program) printCertificates(dir string, nodes []string, note string) error {
	caExpires, err := certs.Expiry(certs.CAFile(dir))
	if err != nil {
		return err
	}
	d := document{header: []string{"NODE", "CERTIFICATE", "KEY", "EXPIRES"}}
	d.note = note + "\nThe CA expires on " + caExpires.Format(time.DateOnly) + ". Its certificates do not work after that."
	var files []map[string]any
	for _, id := range nodes {
		cert, key := certs.CertFile(dir, id), certs.KeyFile(dir, id)
		expires, err := certs.Expiry(cert)
		if err != nil {
			return err
		}
		d.plain = append(d.plain, []string{id, cert, key})
		d.rows = append(d.rows, []string{id, cert, key, expires.Format(time.DateOnly)})
		files = append(files, map[string]any{"id": id, "certificate": cert, "key": key, "expires": expires})
	}
	d.value = map[string]any{"ca": certs.CAFile(dir), "caExpires": caExpires, "nodes": files}
	return p.print(d)
}
