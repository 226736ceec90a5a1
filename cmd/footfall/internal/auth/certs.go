package auth

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/internal/api/access"
)

const day = 24 * time.Hour

type certsOptions struct {
	dir    string
	domain string
	hosts  []string
	days   int
}

func newCertsCommand(app *cli.App) *cobra.Command {
	var opts certsOptions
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
		Args: cli.OneOrMoreArgs("NODE"),
		RunE: func(_ *cobra.Command, args []string) error {
			return runCerts(app, &opts, args)
		},
	}
	cmd.Flags().StringVar(&opts.dir, "dir", "certs", "folder for the certificates")
	cmd.Flags().StringVar(&opts.domain, "trust-domain", "footfall", "value of tls.trust_domain on the nodes")
	cmd.Flags().StringSliceVar(&opts.hosts, "host", nil, "further host names and addresses that clients use for the nodes, besides localhost")
	cmd.Flags().IntVar(&opts.days, "days", 365, "days until the certificates expire")
	return cmd
}

func runCerts(app *cli.App, opts *certsOptions, args []string) error {
	if opts.days < 1 || opts.days > 3650 {
		return cli.Usagef("--days %d: use 1 to 3650", opts.days)
	}
	if err := os.MkdirAll(opts.dir, 0o755); err != nil {
		return err
	}
	ca, made, err := access.OpenAuthority(opts.dir, "Footfall "+opts.domain, app.Now())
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
		i := access.CertificateSpec{
			TrustDomain: opts.domain, Node: node, From: app.Now(), Validity: time.Duration(opts.days) * day,
			Hosts: append([]string{"localhost", "127.0.0.1", "::1"}, opts.hosts...),
		}
		cert, key, err := ca.SignFiles(opts.dir, i)
		if err != nil {
			return err
		}
		rows = append(rows, row{node, cert, key, i.From.Add(i.Validity).UTC().Truncate(time.Second)})
	}
	if app.Output == "json" {
		return app.PrintJSON(map[string]any{"ca": filepath.Join(opts.dir, "ca.pem"), "ca_made": made, "nodes": rows})
	}
	verb := "Used"
	if made {
		verb = "Created"
	}
	fmt.Fprintf(app.Out, "%s the CA %s and signed:\n\n", verb, filepath.Join(opts.dir, "ca.pem"))
	t := format.NewTable("node", "certificate", "key", "valid until")
	for _, r := range rows {
		t.AppendRow(table.Row{r.Node, r.Cert, r.Key, r.Expires.Format(time.DateOnly)})
	}
	return app.PrintTable(t)
}
