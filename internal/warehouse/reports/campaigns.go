package reports

import "context"

// campaignsTable has the definitions of the campaigns. Only the node that was called has it.
const campaignsTable = "campaigns"

// defineCampaigns gives the session campaignsTable. admitting is set while customers may still enter.
func (c *call) defineCampaigns(ctx context.Context) error {
	err := c.exec(ctx, "CREATE TABLE "+campaignsTable+
		" (campaign_id VARCHAR, holdout DOUBLE, window_days INTEGER, simulated_effect DOUBLE, admitting BOOLEAN)")
	if err != nil || c.o.Campaigns == nil {
		return err
	}
	all, err := c.o.Campaigns(ctx)
	for i := 0; i < len(all) && err == nil; i++ {
		k := all[i]
		err = c.exec(ctx, "INSERT INTO "+campaignsTable+" VALUES (?, ?, ?, ?, ?)", k.GetName(), k.GetHoldout(),
			int64(k.GetWindowDays()), k.GetSimulatedEffect(), k.GetParticipants() == "entrants" && k.GetState() == "running")
	}
	return err
}
