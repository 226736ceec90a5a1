package demo

import (
	"context"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/messages/footfallv1"
)

// The demo's campaign. The data have no randomised campaign, so the demo splits the customers for
// real, and only the lift report adds an effect: no order is invented or changed.
const (
	campaignName     = "simulated_coupon"
	campaignAudience = "all_buyers"
	campaignEffect   = .2
	// campaignDays reach from the Sunday of the scores to the first live day.
	campaignDays = 28
)

// startCampaign starts the demo's campaign at the end of the Sunday, and waits for its groups. It
// does nothing if an earlier run of the demo has passed that day.
func (d *demo) startCampaign(ctx context.Context) error {
	if now, err := d.isEndOfSunday(ctx); err != nil || !now {
		return err
	}
	_, err := d.client.SaveAudience(ctx, &footfallv1.SaveAudienceRequest{
		Name: campaignAudience, Title: "All buyers", Description: "Everybody who has ordered at least once.", Where: "purchases > 0",
	})
	if err != nil {
		return fmt.Errorf("the audience of the demo's campaign: %w", err)
	}
	_, err = d.client.StartCampaign(ctx, &footfallv1.Campaign{
		Name: campaignName, Title: "Coupon (simulated effect)", Audience: campaignAudience, Holdout: new(.5), Days: campaignDays, SimulatedEffect: campaignEffect,
	})
	if err != nil && status.Code(err) != codes.AlreadyExists {
		return fmt.Errorf("the demo's campaign: %w", err)
	}
	_, err = d.client.AwaitAssigned(ctx, campaignName, nil)
	return err
}
