package client_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/client"
	"footfall/messages/footfallv1"
)

// Publish two orders, then read the customer who placed them.
func Example() {
	ctx := context.Background()
	c, err := client.Dial(os.Getenv("FOOTFALL_NODE"), client.Options{Token: os.Getenv("FOOTFALL_TOKEN")})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	publisher, err := c.NewPublisher(ctx, client.PublisherOptions{
		OnRejected: func(r client.Rejection) { fmt.Println("rejected:", r) },
		// With OnResult, Flush waits until the orders show in the customer's profile.
		OnResult: func(r client.Result) { fmt.Println(r.GetEventId(), r.GetOutcome()) },
	})
	if err != nil {
		log.Fatal(err)
	}
	defer publisher.Close()
	for _, order := range []struct{ id, amount string }{{"order-1001", "19.90"}, {"order-1002", "5.10"}} {
		err := publisher.Add(&footfallv1.Event{
			EventId: order.id, CustomerId: "ada", Time: timestamppb.Now(),
			Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{
				BasketId: order.id, Currency: "USD",
				Lines: []*footfallv1.Line{{ProductId: "tea", Quantity: 1, Amount: order.amount}},
			}},
		})
		if err != nil {
			log.Fatal(err)
		}
	}
	if err := publisher.Flush(); err != nil {
		log.Fatal(err)
	}

	ada, err := c.Customer(ctx, "ada")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(ada.GetLifetime().GetPurchases(), "orders for", ada.GetLifetime().GetSpend())

	for customer, err := range c.Customers(ctx, &footfallv1.ListCustomersRequest{Where: "spend > 20"}) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(customer.GetCustomerId(), "has spent more than 20")
	}
	// Output:
	// order-1001 applied
	// order-1002 applied
	// 2 orders for 25.00
	// ada has spent more than 20
}

// Connect over TLS, with a certificate from 'footfall auth certs'.
func ExampleDial() {
	c, err := client.Dial("https://footfall.shop.example:8081", client.Options{
		CAFile: "certs/ca.pem",
		Token:  os.Getenv("FOOTFALL_TOKEN"),
	})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
}

// Follow an audience, and resume after a restart of this program.
func ExampleClient_Transitions() {
	c, err := client.Dial("127.0.0.1:8081", client.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	position, _ := os.ReadFile("position") // without the file, the feed begins now
	feed := c.Transitions(context.Background(), client.TransitionOptions{
		Audiences: []string{"about_to_leave"},
		After:     string(position),
		OnPosition: func(position string) {
			if err := os.WriteFile("position", []byte(position), 0o600); err != nil {
				log.Print(err)
			}
		},
	})
	for transition, err := range feed {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(transition.GetCustomerId(), transition.GetChange(), transition.GetAudience())
	}
}
