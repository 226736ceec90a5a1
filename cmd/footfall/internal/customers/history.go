package customers

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"

	"footfall/client"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// describeEvent summarizes the content of an event in a few words. names has product names by ID.
func describeEvent(ev *footfallv1.Event, names map[string]string) string {
	switch k := ev.GetKind().(type) {
	case *footfallv1.Event_Purchase:
		var sum int64
		for _, l := range k.Purchase.GetLines() {
			amount, err := messages.ParseMoney(l.GetAmount())
			if err != nil || sum > math.MaxInt64-messages.MaxMoney {
				return fmt.Sprintf("%d lines", len(k.Purchase.GetLines()))
			}
			sum += amount
		}
		for _, charge := range []string{k.Purchase.GetShipping(), k.Purchase.GetTax()} {
			if amount, err := messages.ParseMoney(charge); err == nil && sum <= math.MaxInt64-messages.MaxMoney {
				sum += amount
			}
		}
		return fmt.Sprintf("%s for %s", messages.FormatMoney(sum), format.Plural(len(k.Purchase.GetLines()), "line"))
	case *footfallv1.Event_Refund:
		return k.Refund.GetAmount() + " refunded"
	case *footfallv1.Event_PageView:
		return k.PageView.GetUrl()
	case *footfallv1.Event_CartAdd:
		return describeCart(k.CartAdd, names)
	case *footfallv1.Event_CartRemove:
		return describeCart(k.CartRemove, names)
	case *footfallv1.Event_CampaignAssigned:
		return "campaign " + k.CampaignAssigned.GetCampaignId() + ": " + k.CampaignAssigned.GetGroup()
	case *footfallv1.Event_CampaignReceived:
		return "campaign " + k.CampaignReceived.GetCampaignId()
	case *footfallv1.Event_CouponRedeemed:
		return "coupon " + k.CouponRedeemed.GetCouponId()
	case *footfallv1.Event_Profile:
		return format.Plural(len(k.Profile.GetAttributes()), "attribute")
	case *footfallv1.Event_Identify:
		return "as " + k.Identify.GetKnownAs()
	case *footfallv1.Event_Erase:
		return k.Erase.GetReason()
	case *footfallv1.Event_Void:
		return "withdraws the " + cmp.Or(k.Void.GetKind(), "purchase")
	case *footfallv1.Event_Consent:
		if k.Consent.GetGranted() {
			return k.Consent.GetPurpose() + " granted"
		}
		return k.Consent.GetPurpose() + " refused"
	case *footfallv1.Event_Custom:
		if v := k.Custom.GetValue(); v != 0 {
			return k.Custom.GetName() + ": " + format.Value(v)
		}
		return k.Custom.GetName()
	case *footfallv1.Event_Retract:
		return "takes back the import " + k.Retract.GetImportId()
	}
	return ""
}

func describeCart(c *footfallv1.CartChange, names map[string]string) string {
	quantity := float64(c.GetQuantity()) + float64(c.GetQuantityThousandths())/1000
	if quantity == 0 { // not given
		quantity = 1
	}
	return strconv.FormatFloat(quantity, 'f', -1, 64) + " × " + format.Product(c.GetProductId(), names[c.GetProductId()])
}

// formatRhythm formats the values of a rhythm; the missing ones are empty.
func formatRhythm(r *footfallv1.Rhythm) (recency, gap, overdue string) {
	if r != nil {
		recency = fmt.Sprintf("%.1f", r.GetRecencyDays())
	}
	if r.GetUsualGap() > 0 {
		gap, overdue = fmt.Sprintf("%.1f", r.GetUsualGap()), fmt.Sprintf("%.2f", r.GetOverdue())
	}
	return recency, gap, overdue
}

func printHistory(ctx context.Context, app *cli.App, c *client.Client, id string, limit uint32, loc *time.Location) error {
	h, err := c.GetHistory(ctx, &footfallv1.GetHistoryRequest{CustomerId: id, Limit: limit})
	if err != nil {
		return err
	}
	if app.Output == "json" {
		return app.PrintJSON(h)
	}
	columns := []string{">offset", "time", "event", "kind", "details", "outcome", ">recency", ">visits 28", ">spend 28", ">gap", ">overdue"}
	if slices.ContainsFunc(h.GetEntries(), func(e *footfallv1.HistoryEntry) bool { return e.GetReason() != "" }) {
		columns = append(columns, "reason") // last, since it is long
	}
	names := map[string]string{}
	for _, e := range h.GetEntries() {
		for _, item := range e.GetState().GetCart() {
			names[item.GetProductId()] = item.GetName()
		}
	}
	t := format.NewTable(columns...)
	for _, e := range h.GetEntries() {
		f := e.GetState().GetFeatures()
		row := table.Row{e.GetOffset(), format.Time(e.GetEvent().GetTime(), loc), e.GetEvent().GetEventId(), messages.KindName(e.GetEvent()), describeEvent(e.GetEvent(), names), e.GetOutcome()}
		if len(f) > 0 {
			recency, gap, overdue := formatRhythm(e.GetState().GetRhythm())
			row = append(row, recency, format.Value(f["visit_days_28"]), fmt.Sprintf("%.2f", math.Expm1(f["log_spend_28"])), gap, overdue)
		}
		if e.GetReason() != "" {
			for len(row) < len(columns)-1 {
				row = append(row, "")
			}
			row = append(row, format.OneLine(e.GetReason()))
		}
		t.AppendRow(row)
	}
	if err := app.PrintTable(t); err != nil {
		return err
	}
	if h.GetTruncated() {
		fmt.Fprintf(app.Out, "There are older events; raise --limit to see those that are still in the log.\n")
	}
	return nil
}
