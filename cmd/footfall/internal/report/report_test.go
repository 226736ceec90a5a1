package report

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/structpb"

	"footfall/internal/warehouse/reports"
	"footfall/messages/footfallv1"
)

func TestAmountsHaveTheDecimalsOfTheirCurrency(t *testing.T) {
	for currency, want := range map[string]string{"USD": "163,686.71", "JPY": "163,687", "KWD": "163,686.705"} {
		column := &footfallv1.ReportColumn{Name: "sales", Type: string(reports.Amount)}
		row := &structpb.Struct{Fields: map[string]*structpb.Value{"sales": structpb.NewStringValue("163686.7053")}}
		roundAmounts(&footfallv1.Report{Currency: currency, Columns: []*footfallv1.ReportColumn{column}, Rows: []*structpb.Struct{row}})
		require.Equal(t, want, reportCell(column, row.GetFields()["sales"]))
	}
}
