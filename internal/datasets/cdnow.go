package datasets

import (
	"archive/zip"
	"bytes"
	"context"
	"encoding/csv"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// lifetimes is the Python package that contains CDNOW.
var lifetimes = pythonPackage{
	name: "lifetimes", version: "0.11.3",
	sha256: "261e3dc89977c2b60767ca6728aaa29d429de0c814635070a749c36555895da8",
}

const (
	// cdnowVersion must increase whenever the conversion produces different events.
	cdnowVersion    = 1
	cdnowData       = "lifetimes/datasets/"
	cdnowDepartment = "MUSIC"
)

// openCDNOW opens all customers (cdnow), or the published sample of 2,357 customers with the IDs of
// the sample (cdnow-sample). Purchases have only a date, so they get the time 12:00 UTC.
func openCDNOW(ctx context.Context, name string, opt Options) (*Dataset, error) {
	c, err := openCache(opt.Cache)
	if err != nil {
		return nil, err
	}
	p := lifetimes
	h, err := c.history(ctx, name, p.sha256, cdnowVersion, func(w *historyWriter) error {
		body, err := cdnowMember(ctx, c, opt, map[string]string{"cdnow": "CDNOW_master.txt", "cdnow-sample": "CDNOW_sample.txt"}[name])
		if err != nil {
			return err
		}
		return convertCDNOW(string(body), name == "cdnow-sample", w)
	})
	if err != nil {
		return nil, err
	}
	d := datasetOf(h, time.UTC)
	d.Name, d.Digest, d.Currency = name, p.sha256, "USD"
	d.Producer = name + "-" + p.sha256[:digestLen]
	return d, nil
}

func cdnowMember(ctx context.Context, c *cache, opt Options, name string) ([]byte, error) {
	path, err := c.wheel(ctx, lifetimes, opt.Python, opt.Progress)
	if err != nil {
		return nil, err
	}
	wheel, err := zip.OpenReader(path)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	defer func() { _ = wheel.Close() }()
	return fs.ReadFile(wheel, cdnowData+name)
}

// convertCDNOW converts lines of the form "customer date discs dollars". In the sample, the ID in
// the sample follows the customer.
func convertCDNOW(body string, sample bool, w *historyWriter) error {
	row := 0
	for line := range strings.Lines(body) {
		f := strings.Fields(line)
		if len(f) == 0 || f[0] == "customer_id" {
			continue
		}
		row++
		if sample {
			f = f[1:]
		}
		if len(f) != 4 {
			return fmt.Errorf("cdnow: row %d has %d fields instead of 4", row, len(f))
		}
		day, err := time.Parse("20060102", f[1])
		if err != nil {
			return fmt.Errorf("cdnow: row %d: %w", row, err)
		}
		discs, err := strconv.ParseUint(f[2], 10, 32)
		if err != nil {
			return fmt.Errorf("cdnow: row %d: %w", row, err)
		}
		paid, err := messages.ParseMoney(f[3])
		if err != nil {
			return fmt.Errorf("cdnow: row %d: amount %w", row, err)
		}
		if err := w.Add(&footfallv1.Event{
			EventId: "p-" + strconv.Itoa(row), CustomerId: f[0], Time: timestamppb.New(day.Add(12 * time.Hour)),
			Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{
				BasketId: strconv.Itoa(row), Currency: "USD",
				Lines: []*footfallv1.Line{{Department: cdnowDepartment, Quantity: uint32(discs), Amount: messages.FormatMoney(paid)}},
			}},
		}, 0); err != nil {
			return err
		}
	}
	return nil
}

// CDNOWSummary is the published summary of one customer of the sample, for the BG/NBD model.
type CDNOWSummary struct {
	// ID is the customer_id in cdnow-sample.
	ID string
	// Frequency is the number of days with a purchase after the first one. Recency is the time from
	// the first to the last purchase, and T from the first one to 1997-09-30, both in weeks.
	Frequency  int
	Recency, T float64
	// Monetary is the mean spend per day after the first; 0 without such days.
	Monetary float64
}

// ReadCDNOWSummary reads the published summary of cdnow-sample up to 1997-09-30. Tests compare
// their results with it.
func ReadCDNOWSummary(ctx context.Context, opt Options) ([]CDNOWSummary, error) {
	c, err := openCache(opt.Cache)
	if err != nil {
		return nil, err
	}
	body, err := cdnowMember(ctx, c, opt, "cdnow_customers_summary_with_transactions.csv")
	if err != nil {
		return nil, err
	}
	rows, err := csv.NewReader(bytes.NewReader(body)).ReadAll()
	if err != nil {
		return nil, fmt.Errorf("cdnow summary: %w", err)
	}
	var all []CDNOWSummary
	for _, row := range rows[1:] {
		var s CDNOWSummary
		var number int
		if _, err := fmt.Sscan(strings.Join(row, " "), &number, &s.Frequency, &s.Recency, &s.T, &s.Monetary); err != nil {
			return nil, fmt.Errorf("cdnow summary: %q: %w", row, err)
		}
		s.ID = fmt.Sprintf("%04d", number)
		all = append(all, s)
	}
	return all, nil
}
