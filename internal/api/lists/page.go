package lists

import (
	"encoding/base64"
	"fmt"
	"hash/fnv"

	"google.golang.org/protobuf/proto"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// page is the position at which a list continues: after a customer of a shard.
type page struct {
	shard int
	after *footfallv1.ListCursor
}

// digest identifies a list, so that a page token cannot be used for another list.
func digest(r *footfallv1.ListCustomersRequest) uint32 {
	h := fnv.New32a()
	fmt.Fprintf(h, "%q %q %q %t %t %q %q %q", r.GetWhere(), r.GetOrder(), r.GetLikelyToBuy(), r.GetGuests(), r.GetUnsorted(), r.GetAudience(), r.GetSearch(), r.GetConsent())
	return h.Sum32()
}

// token encodes the page as a SelectCustomersRequest whose limit holds the digest of the list.
func (p page) token(r *footfallv1.ListCustomersRequest) string {
	b, err := proto.Marshal(&footfallv1.SelectCustomersRequest{
		Shard: uint32(p.shard), After: p.after, List: &footfallv1.ListCustomersRequest{Limit: digest(r)},
	})
	if err != nil {
		panic(err) // IDs are valid texts
	}
	return base64.RawURLEncoding.EncodeToString(b)
}

func parsePage(r *footfallv1.ListCustomersRequest) (page, error) {
	if r.GetPage() == "" {
		return page{}, nil
	}
	var p footfallv1.SelectCustomersRequest
	b, err := base64.RawURLEncoding.DecodeString(r.GetPage())
	if err == nil {
		err = proto.Unmarshal(b, &p)
	}
	if err != nil || p.GetList().GetLimit() != digest(r) {
		return page{}, &messages.FieldError{Field: "page", Reason: "must be next_page of a response to the same request"}
	}
	return page{int(p.GetShard()), p.GetAfter()}, nil
}
