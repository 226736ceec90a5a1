package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"footfall/client"
	"footfall/cluster"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/messages/footfallv1"
)

// scalePlan is the forecast that 'footfall cluster plan' prints, and saves for --compare.
type scalePlan struct {
	Made    time.Time `json:"made"`
	Members []string  `json:"members"`
	Joining []string  `json:"joining"`
	Leaving []string  `json:"leaving"`
	// Moves are the shards that get another owner; MinMoves is the minimum that any placement
	// needs.
	Moves    []planMove `json:"moves"`
	MinMoves int        `json:"min_moves"`
	// HandOver is the median duration of a hand-over and Duration the total of all moves, in
	// seconds. Assumed is set if the cluster has not measured a hand-over yet.
	HandOver float64     `json:"hand_over_seconds"`
	Duration float64     `json:"duration_seconds"`
	Assumed  bool        `json:"assumed"`
	Shares   []planShare `json:"shares"`
	// Warning names the members that would run out of memory.
	Warning string `json:"warning,omitempty"`
	// Owners has the planned owner of each shard, Epochs its current epoch.
	Owners []string `json:"owners"`
	Epochs []uint64 `json:"epochs"`
}

type planMove struct {
	Shard int    `json:"shard"`
	From  string `json:"from"`
	To    string `json:"to"`
}

type planShare struct {
	Member string    `json:"member"`
	Before planLoads `json:"before"`
	After  planLoads `json:"after"`
}

type planLoads struct {
	Shards    int     `json:"shards"`
	Customers uint64  `json:"customers"`
	Bytes     uint64  `json:"resident_bytes"`
	Rate      float64 `json:"events_per_second"`
}

// assumedHandOver is the estimated duration of a hand-over until the cluster has measured one.
const assumedHandOver = 100 * time.Millisecond

type planOptions struct {
	members int
	with    []string
	without []string
	save    string
	compare string
	watch   bool
	timeout time.Duration
}

func newPlanCommand(app *cli.App) *cobra.Command {
	var opts planOptions
	cmd := &cobra.Command{
		Use:   "plan",
		Short: "Preview which shards move when members join or leave",
		Long: `Preview the effect of members joining or leaving: which shards move, how long that takes, and the
load of each member afterwards. The forecast uses the current load. The command changes nothing.

--members sets the new number of members. As in Kubernetes, new members continue the numbering
(footfall-3 after footfall-2), and those with the highest numbers leave first; --with and --without
choose others. The same shards move whether a member is stopped or drained
('footfall cluster drain').

After you have scaled, compare the result with the forecast: --watch waits for it, and --save FILE
with a later --compare FILE does it without waiting.`,
		Example: `  footfall cluster plan --members 5
  footfall cluster plan --members 5 --watch
  footfall cluster plan --members 2 --without n1 --save plan.json
  footfall cluster plan --compare plan.json`,
		Args: cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runPlan(cmd, app, &opts)
		},
	}
	f := cmd.Flags()
	f.IntVar(&opts.members, "members", 0, "new number of members that own shards")
	f.StringSliceVar(&opts.with, "with", nil, "names of members that join")
	f.StringSliceVar(&opts.without, "without", nil, "names of members that leave")
	f.StringVar(&opts.save, "save", "", "save the plan to this file")
	f.StringVar(&opts.compare, "compare", "", "compare the cluster with the plan in this file")
	f.BoolVar(&opts.watch, "watch", false, "wait until the cluster matches the plan, then compare")
	f.DurationVar(&opts.timeout, "timeout", 10*time.Minute, "maximum time that --watch waits")
	return cmd
}

func runPlan(cmd *cobra.Command, app *cli.App, opts *planOptions) error {
	c, err := app.Dial()
	if err != nil {
		return err
	}
	var p *scalePlan
	switch {
	case opts.compare != "" && (opts.members != 0 || opts.save != "" || len(opts.with)+len(opts.without) > 0):
		return cli.Usagef("--compare reads the plan from its file; leave out --members, --with, --without and --save")
	case opts.compare != "":
		p, err = readPlan(opts.compare)
	case cmd.Flags().Changed("members") && opts.members < 1:
		return cli.Usagef("--members %d: use 1 or more", opts.members)
	case opts.members < 1 && len(opts.with)+len(opts.without) == 0:
		return cli.Usagef("set --members, --with or --without")
	default:
		p, err = computePlan(cmd.Context(), app, c, opts.members, opts.with, opts.without)
	}
	if err != nil {
		return err
	}
	if opts.save != "" {
		if err := writePlan(opts.save, p); err != nil {
			return err
		}
	}
	if opts.compare == "" && (!opts.watch || app.Output != "json") {
		if err := printPlan(app, p); err != nil {
			return err
		}
	}
	if !opts.watch && opts.compare == "" {
		return nil
	}
	return comparePlan(cmd.Context(), app, c, p, opts.watch, opts.timeout)
}

// computePlan computes the forecast from the current members, shards and load.
func computePlan(ctx context.Context, app *cli.App, c *client.Client, members int, with, without []string) (*scalePlan, error) {
	info, err := c.GetCluster(ctx, &footfallv1.GetClusterRequest{})
	if err != nil {
		return nil, err
	}
	list, err := c.ListShards(ctx, &footfallv1.ListShardsRequest{})
	if err != nil {
		return nil, err
	}
	current := owningMembers(info)
	p := &scalePlan{Made: app.Now().UTC()}
	checkCount := func(members int) error {
		if n := len(list.GetShards()); members > n {
			return fmt.Errorf("%d members are too many for %d shards: some would own none; 'footfall rebuild --shards' changes their number", members, n)
		}
		return nil
	}
	// Check before membersAfterScaling invents a name for each new member.
	if err := checkCount(members); err != nil {
		return nil, err
	}
	if p.Members, err = membersAfterScaling(current, members, with, without); err != nil {
		return nil, err
	}
	if err := checkCount(len(p.Members)); err != nil {
		return nil, err
	}
	subtract := func(from, not []string) []string {
		return slices.DeleteFunc(slices.Clone(from), func(name string) bool { return slices.Contains(not, name) })
	}
	p.Joining, p.Leaving = subtract(p.Members, current), subtract(current, p.Members)

	var handOvers []float64
	for _, s := range list.GetShards() {
		p.Epochs = append(p.Epochs, s.GetEpoch())
		if t := s.GetTookOverSeconds(); t > 0 {
			handOvers = append(handOvers, t)
		}
	}
	f := forecast(info, list, p.Members)
	p.Owners, p.MinMoves, p.Warning = f.Owners, f.MinMoves, memoryWarning(info, f)
	for _, m := range f.Moves {
		p.Moves = append(p.Moves, planMove{m.Shard, m.From, m.To})
	}
	p.HandOver, p.Assumed = assumedHandOver.Seconds(), len(handOvers) == 0
	if !p.Assumed {
		slices.Sort(handOvers)
		p.HandOver = handOvers[len(handOvers)/2]
	}
	p.Duration = f.Duration(cluster.Pace{
		HandOver: time.Duration(p.HandOver * float64(time.Second)), Gap: cluster.ReleaseInterval,
		Outgoing: cluster.MaxDraining, Incoming: cluster.MinIncoming,
	}).Seconds()
	all := slices.Collect(maps.Keys(f.After))
	for name := range f.Before {
		if !slices.Contains(all, name) {
			all = append(all, name)
		}
	}
	slices.SortFunc(all, compareByNumber)
	for _, name := range all {
		p.Shares = append(p.Shares, planShare{name, planLoads(f.Before[name]), planLoads(f.After[name])})
	}
	return p, nil
}

// owningMembers returns the names of the members that own shards, or will soon.
func owningMembers(c *footfallv1.Cluster) (names []string) {
	for _, m := range c.GetMembers() {
		if slices.Contains(m.GetRoles(), "shards") && (m.GetState() == "active" || m.GetState() == "joining") {
			names = append(names, m.GetName())
		}
	}
	return names
}

// forecast computes the shard moves and loads if only the given members own shards. The other
// members keep their slots in the placement.
func forecast(info *footfallv1.Cluster, list *footfallv1.ListShardsResponse, members []string) cluster.Forecast {
	var away []string
	for _, m := range info.GetMembers() {
		if len(m.GetRoles()) == 0 || slices.Contains(m.GetRoles(), "shards") {
			away = append(away, m.GetName())
		}
	}
	loads := make([]cluster.Load, len(list.GetShards()))
	for i, s := range list.GetShards() {
		loads[i] = loadOf(s)
	}
	return cluster.NewForecast(loads, members, away)
}

// memoryWarning returns a warning if members will lack the memory for their customers.
func memoryWarning(info *footfallv1.Cluster, f cluster.Forecast) string {
	var short []string
	for _, m := range info.GetMembers() {
		if after := f.After[m.GetName()].Bytes; m.GetMemoryBudget() > 0 && after > m.GetMemoryBudget() && after > f.Before[m.GetName()].Bytes {
			short = append(short, fmt.Sprintf("%s needs %s and has %s", m.GetName(), format.Bytes(after), format.Bytes(m.GetMemoryBudget())))
		}
	}
	if len(short) == 0 {
		return ""
	}
	return "warning: customers will not fit into memory, and queries get slower: " + strings.Join(short, "; ")
}

// loadOf returns the load that a shard puts on its owner.
func loadOf(s *footfallv1.Shard) cluster.Load {
	return cluster.Load{Owner: s.GetOwner(), Customers: s.GetCustomers(), Bytes: s.GetResidentBytes(), Rate: s.GetRate()}
}

var numbered = regexp.MustCompile(`^(.*?)(\d+)$`)

// compareByNumber sorts names by their trailing number, so that footfall-10 follows footfall-9.
func compareByNumber(a, b string) int {
	x, y := numbered.FindStringSubmatch(a), numbered.FindStringSubmatch(b)
	if x == nil || y == nil || x[1] != y[1] {
		return cmp.Compare(a, b)
	}
	return cmp.Or(cmp.Compare(len(x[2]), len(y[2])), cmp.Compare(x[2], y[2]))
}

// membersAfterScaling returns the names of the members after scaling. With members = 0 their number
// follows from with and without.
func membersAfterScaling(current []string, members int, with, without []string) ([]string, error) {
	out := slices.Clone(current)
	slices.SortFunc(out, compareByNumber)
	for _, name := range without {
		i := slices.Index(out, name)
		if i < 0 {
			return nil, cli.Usagef("--without %s: unknown member; 'footfall cluster' lists them", name)
		}
		out = slices.Delete(out, i, i+1)
	}
	for _, name := range with {
		if slices.Contains(out, name) {
			return nil, cli.Usagef("--with %s: already a member", name)
		}
		out = append(out, name)
	}
	slices.SortFunc(out, compareByNumber)
	if members == 0 {
		members = len(out)
	}
	if members < 1 {
		return nil, cli.Usagef("--without: at least one member must stay")
	}
	if members < len(out) && len(without) == 0 {
		out = out[:members]
	}
	for members > len(out) && len(with) == 0 {
		next, err := nextName(out)
		if err != nil {
			return nil, err
		}
		out = append(out, next)
	}
	if len(out) != members {
		return nil, cli.Usagef("--members %d contradicts --with and --without, which result in %d", members, len(out))
	}
	return out, nil
}

// nextName continues the numbering of the members.
func nextName(names []string) (string, error) {
	m := numbered.FindStringSubmatch(slices.MaxFunc(names, compareByNumber))
	if m == nil {
		return "", cli.Usagef("the member names have no numbers to continue; name the new members with --with")
	}
	n, err := strconv.Atoi(m[2])
	if err != nil {
		return "", cli.Usagef("the numbers in the member names are too large to continue; name the new members with --with")
	}
	return fmt.Sprintf("%s%0*d", m[1], len(m[2]), n+1), nil
}

func readPlan(path string) (*scalePlan, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	p := &scalePlan{}
	if err := json.Unmarshal(b, p); err != nil {
		return nil, fmt.Errorf("%s is not a saved plan: %w", path, err)
	}
	if len(p.Owners) == 0 || len(p.Owners) != len(p.Epochs) {
		return nil, fmt.Errorf("%s is not a saved plan: it has %d owners and %d epochs", path, len(p.Owners), len(p.Epochs))
	}
	return p, nil
}

func writePlan(path string, p *scalePlan) error {
	b, err := json.MarshalIndent(p, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(path, append(b, '\n'), 0o644)
}

func printPlan(app *cli.App, p *scalePlan) error {
	if app.Output == "json" {
		return app.PrintJSON(p)
	}
	fmt.Fprintf(app.Out, "%s\n", p.headline())
	if p.Warning != "" {
		fmt.Fprintln(app.Out, p.Warning)
	}
	fmt.Fprintln(app.Out)
	t := format.NewTable("member", "", ">shards", ">after", ">customers", ">after", ">memory", ">after", ">events/s", ">after")
	for _, s := range p.Shares {
		change := ""
		switch {
		case slices.Contains(p.Joining, s.Member):
			change = "joins"
		case slices.Contains(p.Leaving, s.Member):
			change = "leaves"
		}
		t.AppendRow(table.Row{
			s.Member, change, s.Before.Shards, s.After.Shards, format.Count(s.Before.Customers), format.Count(s.After.Customers),
			format.Bytes(s.Before.Bytes), format.Bytes(s.After.Bytes), format.Rate(s.Before.Rate), format.Rate(s.After.Rate),
		})
	}
	return app.PrintTable(t)
}

func (p *scalePlan) headline() string {
	switch {
	case len(p.Moves) == 0:
		return "no shard would move"
	case p.Assumed:
		return fmt.Sprintf("%d of %d shards would move (minimum %d), in about %s (assuming %.0f ms each: no hand-over has been measured yet)",
			len(p.Moves), len(p.Owners), p.MinMoves, format.Seconds(p.Duration), p.HandOver*1000)
	default:
		return fmt.Sprintf("%d of %d shards would move (minimum %d), in about %s, %.0f ms each",
			len(p.Moves), len(p.Owners), p.MinMoves, format.Seconds(p.Duration), p.HandOver*1000)
	}
}
