package main

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"footfall/internal/api/access"
)

const day = 24 * time.Hour

func (a *app) certsCommand() *cobra.Command {
	var (
		dir, domain string
		hosts       []string
		days        int
	)
	cmd := &cobra.Command{
		Use:   "certs NODE...",
		Short: "Create TLS certificates for nodes",
		Long: `Create a TLS certificate for each node, signed by a CA in the same folder. If the folder has no CA
yet, the command creates one. Use it if you have no CA of your own. NODE is the node.name of a node.

  file              configuration key
  DIR/ca.pem        tls.ca_file, on every node
  DIR/NODE.pem      tls.cert_file
  DIR/NODE-key.pem  tls.key_file
  DIR/ca-key.pem    none: it signs certificates, so do not copy it to the nodes

Run the command again to renew the certificates; running nodes load the new files within seconds.`,
		Example: `  footfall auth certs n1 n2 n3
  footfall auth certs --dir /etc/footfall --host n1.shop.example,192.0.2.7 n1`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return usagef("NODE is missing")
			}
			return nil
		},
		RunE: func(_ *cobra.Command, args []string) error {
			if days < 1 || days > 3650 {
				return usagef("--days %d: use 1 to 3650", days)
			}
			if err := os.MkdirAll(dir, 0o755); err != nil {
				return err
			}
			ca, made, err := access.OpenAuthority(dir, "Footfall "+domain, a.now())
			if err != nil {
				return err
			}
			type row struct {
				Node    string    `json:"node"`
				Cert    string    `json:"cert"`
				Key     string    `json:"key"`
				Expires time.Time `json:"expires"`
			}
			rows := []row{}
			for _, node := range args {
				i := access.Issue{
					TrustDomain: domain, Node: node, From: a.now(), For: time.Duration(days) * day,
					Hosts: append([]string{"localhost", "127.0.0.1", "::1"}, hosts...),
				}
				cert, key, err := ca.SignFiles(dir, i)
				if err != nil {
					return err
				}
				rows = append(rows, row{node, cert, key, i.From.Add(i.For).UTC().Truncate(time.Second)})
			}
			if a.output == "json" {
				return a.printJSON(map[string]any{"ca": filepath.Join(dir, "ca.pem"), "ca_made": made, "nodes": rows})
			}
			verb := "Used"
			if made {
				verb = "Created"
			}
			fmt.Fprintf(a.out, "%s the CA %s and signed:\n\n", verb, filepath.Join(dir, "ca.pem"))
			t := newTable("node", "certificate", "key", "valid until")
			for _, r := range rows {
				t.AppendRow(table.Row{r.Node, r.Cert, r.Key, r.Expires.Format(time.DateOnly)})
			}
			return a.printTable(t)
		},
	}
	cmd.Flags().StringVar(&dir, "dir", "certs", "folder for the certificates")
	cmd.Flags().StringVar(&domain, "trust-domain", "footfall", "value of tls.trust_domain on the nodes")
	cmd.Flags().StringSliceVar(&hosts, "host", nil, "further host names and addresses that clients use for the nodes, beside localhost")
	cmd.Flags().IntVar(&days, "days", 365, "days until the certificates expire")
	return cmd
}
