package client

import (
	"context"
	"fmt"
	"time"

	"footfall/messages/footfallv1"
)

// The bounds of the time between two polls of AwaitAssigned.
const (
	minAssignedPoll = 50 * time.Millisecond
	maxAssignedPoll = time.Second
)

// AwaitAssigned waits until every shard has assigned the members of a campaign's audience to their
// groups, and returns the campaign. Only then is the list of the treated complete. It calls
// progress, unless that is nil, with the counts so far. It fails if the campaign reports a problem.
func (c *Client) AwaitAssigned(ctx context.Context, name string, progress func(*footfallv1.CampaignCounts)) (*footfallv1.Campaign, error) {
	for delay := minAssignedPoll; ; delay = min(2*delay, maxAssignedPoll) {
		var campaign *footfallv1.Campaign
		err := Retry(ctx, DefaultRetryTimeout, func(ctx context.Context) (err error) {
			campaign, err = c.GetCampaign(ctx, &footfallv1.GetCampaignRequest{Name: name})
			return err
		})
		switch counts := campaign.GetCounts(); {
		case err != nil:
			return nil, err
		case !counts.GetAssigning() && len(counts.GetMissingShards()) == 0:
			return campaign, nil
		case campaign.GetProblem() != "":
			return nil, fmt.Errorf("campaign %s: %s", name, campaign.GetProblem())
		case progress != nil:
			progress(counts)
		}
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}
