package models

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"footfall/client"
	"footfall/cmd/footfall/internal/cli"
	"footfall/inference"
	"footfall/inference/modelstore"
	"footfall/messages/footfallv1"
)

// storedVersion is a version that a node has stored.
type storedVersion struct {
	Model   string `json:"model"`
	Version string `json:"version"`
	// Canary is the share of the customers that it serves.
	Canary float64 `json:"canary,omitempty"`
}

func (p storedVersion) String() string {
	if p.Canary > 0 {
		return fmt.Sprintf("%s %s is published and serves %s of the customers.\n", p.Model, p.Version, formatPercent(p.Canary))
	}
	return fmt.Sprintf("%s %s is published. Try it with: footfall models canary %s %s --share 10%%\n", p.Model, p.Version, p.Model, p.Version)
}

func newPublishCommand(app *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "publish FOLDER...",
		Short: "Store trained models as new versions",
		Long: `Send complete versions, for example from 'make train', to a node. It stores each as the next version
of its model in models.url, and the version starts as a canary if the nodes are configured to
(models.canary).

A folder has saved_model.pb and model.yaml, which names the model.`,
		Example: "  footfall models publish data/models/churn_risk/1",
		Args:    cli.OneOrMoreArgs("the folder of a version"),
		RunE: func(cmd *cobra.Command, folders []string) error {
			return runPublish(cmd.Context(), app, folders)
		},
	}
}

func runPublish(ctx context.Context, app *cli.App, folders []string) error {
	c, err := dialInferenceNode(ctx, app)
	if err != nil {
		return err
	}
	var all []storedVersion
	for _, folder := range folders {
		p, err := publishModel(ctx, c, folder)
		if err != nil {
			return fmt.Errorf("%s: %w", folder, err)
		}
		all = append(all, p)
		if app.Output != "json" {
			if _, err := fmt.Fprint(app.Out, p); err != nil {
				return err
			}
		}
	}
	if app.Output == "json" {
		return app.PrintJSON(all)
	}
	return nil
}

// publishModel sends the version in a folder to a node.
func publishModel(ctx context.Context, c *client.Client, folder string) (p storedVersion, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // ends an incomplete call
	stream, err := c.PublishModel(ctx)
	if err != nil {
		return p, err
	}
	err = modelstore.Pack(folder, func(part []byte) error { return stream.Send(&footfallv1.PublishModelRequest{Archive: part}) })
	if err != nil && !errors.Is(err, io.EOF) { // on EOF, CloseAndRecv returns the node's error
		return p, err
	}
	r, err := stream.CloseAndRecv()
	if err != nil {
		return p, err
	}
	list, err := c.ListModels(ctx, &footfallv1.ListModelsRequest{})
	return storedVersion{r.GetModel(), r.GetVersion(), trafficOf(list.GetModels(), r.GetModel(), r.GetVersion())}, err
}

type downloadOptions struct {
	out string
}

func newDownloadCommand(app *cli.App) *cobra.Command {
	var opts downloadOptions
	cmd := &cobra.Command{
		Use:   "download NAME [VERSION]",
		Short: "Copy the files of a version (default: the one that serves)",
		Example: `  footfall models download churn_risk
  footfall models download churn_risk 2 --out churn_risk-2`,
		Args: cli.OptionalLastArg("NAME", "VERSION"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runDownload(cmd.Context(), app, &opts, args)
		},
	}
	cmd.Flags().StringVar(&opts.out, "out", "", "new folder for the files (default: NAME)")
	return cmd
}

func runDownload(ctx context.Context, app *cli.App, opts *downloadOptions, args []string) error {
	r := &footfallv1.DownloadModelRequest{Name: args[0]}
	if len(args) > 1 {
		r.Version = args[1]
	}
	if opts.out == "" {
		opts.out = r.GetName()
	}
	c, err := dialInferenceNode(ctx, app)
	if err != nil {
		return err
	}
	contract, err := downloadModel(ctx, c, r, opts.out)
	if err != nil {
		return err
	}
	if app.Output == "json" {
		return app.PrintJSON(storedVersion{Model: contract.Name, Version: contract.VersionString()})
	}
	_, err = fmt.Fprintf(app.Out, "%s %s is in %s.\n", contract.Name, contract.VersionString(), opts.out)
	return err
}

// downloadModel writes a version to a new folder, atomically.
func downloadModel(ctx context.Context, c *client.Client, r *footfallv1.DownloadModelRequest, out string) (*inference.Contract, error) {
	if files, err := os.ReadDir(out); err == nil && len(files) > 0 {
		return nil, cli.Usagef("--out %s: the folder has files; name a new one", out)
	}
	if err := os.MkdirAll(filepath.Dir(out), 0o755); err != nil {
		return nil, err
	}
	part, err := os.MkdirTemp(filepath.Dir(out), ".download-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(part) //nolint:errcheck // it is hidden
	stream, err := c.DownloadModel(ctx, r)
	if err != nil {
		return nil, err
	}
	contract, err := modelstore.Unpack(part, func() ([]byte, error) {
		m, err := stream.Recv()
		return m.GetArchive(), err
	})
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(part, 0o755); err != nil { //nolint:gosec // like the folder of any model
		return nil, err
	}
	return contract, os.Rename(part, out)
}

// dialInferenceNode connects to --node, or to a member with the role inference if some members lack
// that role.
func dialInferenceNode(ctx context.Context, app *cli.App) (*client.Client, error) {
	c, err := app.Dial()
	if err != nil {
		return nil, err
	}
	cluster, err := c.GetCluster(ctx, &footfallv1.GetClusterRequest{})
	if err != nil {
		return nil, err
	}
	devices := func(m *footfallv1.Member) bool {
		return m.GetState() == "active" && slices.Contains(m.GetRoles(), "inference")
	}
	members := cluster.GetMembers()
	if !slices.ContainsFunc(members, func(m *footfallv1.Member) bool { return !devices(m) }) {
		return c, nil
	}
	i := slices.IndexFunc(members, func(m *footfallv1.Member) bool { return devices(m) && m.GetGrpcAddress() != "" })
	if i < 0 {
		return nil, fmt.Errorf("no member of the cluster of %s runs models; start a node with the role inference", app.Node)
	}
	app.Node = sameScheme(app.Node, members[i].GetGrpcAddress())
	return app.Dial()
}

// trafficOf returns the share of the customers that a version serves. Nodes start canaries
// themselves if they are configured to.
func trafficOf(models []*footfallv1.Model, model, version string) float64 {
	for _, m := range models {
		for _, v := range m.GetVersions() {
			if m.GetName() == model && v.GetVersion() == version {
				return v.GetTraffic()
			}
		}
	}
	return 0
}

// sameScheme adds the scheme of node, http:// or https://, to the address of another node.
func sameScheme(node, address string) string {
	if i := strings.Index(node, "://"); i >= 0 {
		return node[:i+3] + address
	}
	return address
}
