package trackers

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

func TestCustomEvents(t *testing.T) {
	rules, err := messages.NewRules(&footfallv1.Rules{CustomNames: []string{"Email Opened", "Product Viewed", "review"}})
	require.NoError(t, err)
	var many []string
	for i := range 20 {
		many = append(many, fmt.Sprintf(`"%c":1`, 'a'+i))
	}
	const snowplowPath = "/com.snowplowanalytics.snowplow/tp2"
	for name, c := range map[string]struct{ path, call, want string }{
		"listed": {
			"/v1/t", `"event":"Email Opened","properties":{"value":"2.5","mail":{"id":7},"text":"` + strings.Repeat("x", 300) + `"}`,
			"custom Email Opened 2.5 map[mail.id:7 value:2.5]",
		},
		"not listed":        {"/v1/t", `"event":"email opened"`, ""},
		"no properties":     {"/v1/t", `"event":"Email Opened"`, "custom Email Opened 0 map[]"},
		"no number":         {"/v1/t", `"event":"Email Opened","properties":{"value":"Inf"}`, "custom Email Opened 0 map[value:Inf]"},
		"also a known call": {"/v1/t", `"event":"Product Viewed","properties":{"sku":"a"}`, "page_view custom Product Viewed 0 map[sku:a]"},
		"many properties": {
			"/v1/t", `"event":"review","properties":{` + strings.Join(many, ",") + `}`,
			"custom review 0 map[a:1 b:1 c:1 d:1 e:1 f:1 g:1 h:1 i:1 j:1 k:1 l:1 m:1 n:1 o:1 p:1]",
		},
		"a structured event": {snowplowPath, `"e":"se","se_ac":"review","se_ca":"tea","se_va":"4","aid":"key"`, "custom review 4 map[category:tea]"},
		"a shop's own schema": {
			snowplowPath, `"e":"ue","ue_pr":"{\"data\":{\"schema\":\"iglu:example.shop/review/jsonschema/1-0-0\",\"data\":{\"value\":5}}}"`,
			"custom review 5 map[value:5]",
		},
	} {
		t.Run(name, func(t *testing.T) {
			body := `{"userId":"kim","uid":"kim","messageId":"m-1","eid":"m-1",` + c.call + `}`
			if c.path == snowplowPath {
				body = `{"data":[` + body + `]}`
			}
			var got []string
			for _, ev := range decode(t, Request{Path: c.path, Body: []byte(body), Rules: rules})[0].Events {
				require.Nil(t, messages.Validator{Rules: rules}.Validate(ev.Event))
				require.Equal(t, "m-1", ev.EventID)
				got = append(got, messages.KindName(ev.Event))
				if custom := ev.Event.GetCustom(); custom != nil {
					got = append(got, custom.GetName(), fmt.Sprint(custom.GetValue(), custom.GetProperties()))
				}
			}
			require.Equal(t, c.want, strings.Join(got, " "))
		})
	}
}
