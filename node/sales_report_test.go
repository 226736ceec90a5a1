package node

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/deploy/local"
	"footfall/internal/warehouse/reports/reportstest"
	"footfall/messages/footfallv1"
	"footfall/node/config"
)

// TestSalesReportOfNode checks that the rows of the report sales lead to exactly their customers,
// also by the live segments and attributes, and that it has the orders of GetSales.
func TestSalesReportOfNode(t *testing.T) {
	local.SkipUnlessHeavy(t)
	c := testConfig(t.TempDir())
	c.Roles = config.Roles{config.RoleShards, config.RoleInference}
	writeModel(t, c.ModelsDir, "customer_segmentation", "    kind: segment\nsegments:\n  - {id: 0, name: rare, description: x}\n  - {id: 1, name: loyal, description: x}")
	n := startNode(t, c, withRunner(fixedRunner{map[string]float32{"customer_segmentation": 1}}))
	for _, p := range reportstest.RandomProducts() {
		n.putProducts(t, &footfallv1.Product{ProductId: p.ID, Brand: p.Brand})
	}
	for batch := range slices.Chunk(reportstest.RandomEvents(1, 100, monday), 500) {
		n.publish(t, batch...)
	}
	n.waitIdle(t)
	try := func(parameters ...string) (*footfallv1.Report, error) {
		request := &footfallv1.GetReportRequest{Name: "sales", Parameters: map[string]string{"from": "2016-10-20"}}
		for pair := range slices.Chunk(parameters, 2) {
			request.Parameters[pair[0]] = pair[1]
		}
		return n.GetReport(t.Context(), request)
	}
	live, err := n.GetSales(t.Context(), &footfallv1.GetSalesRequest{Days: 84})
	require.NoError(t, err)
	var orders float64
	for _, day := range live.GetDays() {
		if day.GetDate() >= "2016-10-20" {
			orders += float64(day.GetOrders())
		}
	}

	// check compares each row with its list, and returns the values of a column.
	check := func(column string, parameters ...string) (values []any) {
		r, err := try(parameters...)
		require.NoError(t, err)
		require.False(t, r.GetStale())
		customers := 0.
		for _, row := range reportstest.Rows(r) {
			list, err := n.ListCustomers(t.Context(), &footfallv1.ListCustomersRequest{Where: row["where"].(string), Limit: 1000})
			require.NoError(t, err)
			require.Len(t, list.GetCustomers(), int(row["customers"].(float64)), row["where"])
			values, customers = append(values, row[column]), customers+row["customers"].(float64)
		}
		require.Greater(t, customers, 10.)
		return values
	}
	for _, count := range check("orders", "by", "month") {
		orders -= count.(float64)
	}
	require.Zero(t, orders)
	require.ElementsMatch(t, []any{"loyal", "loyal", "loyal", nil}, check("segment", "by", "segment,attribute", "attribute", "tier"))
	require.ElementsMatch(t, []any{"b0", "b1", "b2", nil}, check("brand", "by", "brand", "where", `purchases > 3 || attributes.tier == "gold"`))

	r, err := try("by", "attribute", "attribute", "tiers")
	require.NoError(t, err)
	require.Equal(t, `no customer has the attribute "tiers"; did you mean "tier"?`, r.GetNotes()[0])
	_, err = try("where", "purchase_count > 1")
	require.Equal(t, codes.InvalidArgument, status.Code(err))
	require.ErrorContains(t, err, "where: line 1, column 1: there is no purchase_count")
}
