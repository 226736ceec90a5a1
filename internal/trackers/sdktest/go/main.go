// Command go is a shop's server with Segment's SDK. Each line of standard input is one thing that a
// customer does.
package main

import (
	"bufio"
	"encoding/json"
	"log"
	"os"

	"github.com/segmentio/analytics-go/v3"
)

type step struct {
	Do, User, Guest, URL, City, Order string
	Items                             []struct {
		Product  string
		Price    float64
		Quantity int
	}
	Paid, Discount, Repaid float64
}

func main() {
	// CONNECT
	if err != nil {
		log.Fatal(err)
	}

	in := bufio.NewScanner(os.Stdin)
	for in.Scan() {
		var s step
		if err := json.Unmarshal(in.Bytes(), &s); err != nil {
			log.Fatal(err)
		}
		if err := client.Enqueue(s.message()); err != nil {
			log.Fatal(err)
		}
	}

	// END
}

func (s *step) message() analytics.Message {
	track := analytics.Track{UserId: s.User, AnonymousId: s.Guest}
	switch s.Do {
	case "login":
		return analytics.Identify{UserId: s.User, AnonymousId: s.Guest, Traits: analytics.NewTraits().Set("city", s.City)}
	case "page":
		return analytics.Page{UserId: s.User, AnonymousId: s.Guest, Name: "Teas", Properties: analytics.NewProperties().SetURL(s.URL)}
	case "view":
		track.Event, track.Properties = "Product Viewed", analytics.NewProperties().SetProductId(s.Items[0].Product).SetPrice(s.Items[0].Price)
	case "add":
		track.Event, track.Properties = "Product Added", analytics.NewProperties().SetProductId(s.Items[0].Product).SetPrice(s.Items[0].Price)
	case "order":
		// Product has no quantity, so a shop repeats it.
		var products []analytics.Product
		for _, item := range s.Items {
			for range item.Quantity {
				products = append(products, analytics.Product{SKU: item.Product, Price: item.Price})
			}
		}
		track.Event = "Order Completed"
		track.Properties = analytics.NewProperties().SetOrderId(s.Order).SetSubtotal(s.Paid).SetDiscount(s.Discount).SetShipping(4.9).
			SetTotal(s.Paid + 4.9).SetCurrency("EUR").SetProducts(products...)
	case "refund":
		track.Event, track.Properties = "Order Refunded", analytics.NewProperties().SetOrderId(s.Order).SetTotal(s.Repaid).SetCurrency("EUR")
	}
	return track
}
