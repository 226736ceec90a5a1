package fold

import (
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/messages/footfallv1"
)

var newYork = func() *time.Location {
	loc, err := time.LoadLocation("America/New_York")
	if err != nil {
		panic(err)
	}
	return loc
}()

var day1 = time.Date(2017, 1, 1, 12, 0, 0, 0, newYork)

func purchase(customer, id string, at time.Time, amount string) *footfallv1.Event {
	return basket(customer, id, at, line("GROCERY", amount))
}

func basket(customer, id string, at time.Time, lines ...*footfallv1.Line) *footfallv1.Event {
	return &footfallv1.Event{
		EventId: id, CustomerId: customer, Time: timestamppb.New(at),
		Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{BasketId: id, Lines: lines}},
	}
}

func line(department, amount string) *footfallv1.Line {
	return &footfallv1.Line{ProductId: "p", Department: department, Quantity: 1, Amount: amount}
}
