package main

import (
	"os"

	"github.com/spf13/cobra"

	"tally/internal/certs"
)

func (p *program) certsCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "certs DIR",
		Short: "Create TLS certificates for the nodes",
		Long: `Create a certificate for each node, with which nodes authenticate each other and serve clients. The certificate
authority is in DIR and is created if there is none. Run the command again for new nodes, and to renew certificates: they are
valid for two years, the authority for ten.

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
			note = "Created the certificate authority " + certs.CAFile(dir) + ". Nodes that use another one refuse these certificates."
		}
		if err := certs.Make(dir, *nodes, *hosts); err != nil {
			return usageError{err}
		}
		d := document{header: []string{"NODE", "CERTIFICATE", "KEY"}, note: note}
		var files []map[string]string
		for _, id := range *nodes {
			cert, key := certs.CertFile(dir, id), certs.KeyFile(dir, id)
			d.rows = append(d.rows, []string{id, cert, key})
			files = append(files, map[string]string{"id": id, "certificate": cert, "key": key})
		}
		d.value = map[string]any{"ca": certs.CAFile(dir), "nodes": files}
		return p.print(d)
	}
	return c
}
