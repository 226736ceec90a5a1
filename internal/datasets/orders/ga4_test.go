package orders

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/parquet-go/parquet-go"
	"github.com/stretchr/testify/require"
)

// ga4Event has some columns of the tables events_… of Google Analytics, with the types that
// BigQuery gives them.
type ga4Event struct {
	Date      *string    `json:"event_date" parquet:"event_date,optional"`
	Timestamp *int64     `json:"event_timestamp,string" parquet:"event_timestamp,optional"`
	Name      *string    `json:"event_name" parquet:"event_name,optional"`
	Params    []ga4Param `json:"event_params" parquet:"event_params,list"`
	User      *string    `json:"user_id" parquet:"user_id,optional"`
	Browser   *string    `json:"user_pseudo_id" parquet:"user_pseudo_id,optional"`
	Ecommerce *struct {
		Revenue     *float64 `json:"purchase_revenue" parquet:"purchase_revenue,optional"`
		Refund      *float64 `json:"refund_value" parquet:"refund_value,optional"`
		Transaction *string  `json:"transaction_id" parquet:"transaction_id,optional"`
	} `json:"ecommerce" parquet:"ecommerce,optional"`
	Items []struct {
		ID       *string    `json:"item_id" parquet:"item_id,optional"`
		Category *string    `json:"item_category" parquet:"item_category,optional"`
		Price    *float64   `json:"price" parquet:"price,optional"`
		Quantity *int64     `json:"quantity,string" parquet:"quantity,optional"`
		Params   []ga4Param `json:"item_params" parquet:"item_params,list"`
	} `json:"items" parquet:"items,list"`
}

type ga4Param struct {
	Key   *string `json:"key" parquet:"key,optional"`
	Value *struct {
		Text   *string  `json:"string_value" parquet:"string_value,optional"`
		Int    *int64   `json:"int_value,string" parquet:"int_value,optional"`
		Float  *float64 `json:"float_value" parquet:"float_value,optional"`
		Double *float64 `json:"double_value" parquet:"double_value,optional"`
	} `json:"value" parquet:"value,optional"`
}

// ga4Parquet converts rows from JSON to Parquet.
func ga4Parquet(t *testing.T, text []byte) string {
	t.Helper()
	var rows []ga4Event
	for line := range bytes.Lines(text) {
		var row ga4Event
		require.NoError(t, json.Unmarshal(line, &row))
		rows = append(rows, row)
	}
	var b bytes.Buffer
	require.NoError(t, parquet.Write(&b, rows))
	return b.String()
}
