package reports

import (
	"context"

	"footfall/behavior"
)

// rankerTable has the latest measurements of the ranker. Only the node that was called has it.
const rankerTable = "ranker_quality"

// defineRanker gives the session the table rankerTable.
func (c *call) defineRanker(ctx context.Context) error {
	err := c.exec(ctx, "CREATE TABLE "+rankerTable+` (version VARCHAR, horizon_days INTEGER, first_day DATE, last_day DATE,
		cases BIGINT, ndcg DOUBLE, formula_ndcg DOUBLE, margin DOUBLE)`)
	if err != nil || c.o.RankerQuality == nil {
		return err
	}
	all, err := c.o.RankerQuality(ctx)
	for i := 0; i < len(all) && err == nil; i++ {
		q := &all[i]
		err = c.exec(ctx, "INSERT INTO "+rankerTable+" VALUES (?, ?, CAST(CAST(? AS VARCHAR) AS DATE), CAST(CAST(? AS VARCHAR) AS DATE), ?, ?, ?, ?)",
			q.Version, q.Horizon, behavior.FormatDate(q.From), behavior.FormatDate(q.To), int64(q.Cases), q.NDCG, q.FormulaNDCG, q.Margin)
	}
	return err
}
