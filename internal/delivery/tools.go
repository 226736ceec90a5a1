package delivery

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"footfall/actors/audiences"
)

// tool describes the API of a mail tool.
type tool struct {
	// url, rate and connections are defaults; batch is the default and the maximum.
	url, rate          string
	batch, connections int
	// keepsList: calls add addresses to a list or remove them. Otherwise they report events.
	keepsList bool
	authorize func(r *http.Request, key string)
	// request returns the path and the body of a call.
	request func(d *Destination, batch []message) (path string, body any)
	// ignored returns the addresses that the body of a 2xx response lists as not added.
	ignored func(response []byte) []string
	// allIgnored is in the body of a 400 response if the call has changed nothing, which is no error.
	allIgnored string
}

// tools has the mail tools by name. The zero tool stands for a webhook.
var tools = map[string]tool{
	"klaviyo": {
		url: "https://a.klaviyo.com", rate: "150/min", batch: 1000,
		authorize: func(r *http.Request, key string) {
			r.Header.Set("Authorization", "Klaviyo-API-Key "+key)
			r.Header.Set("Content-Type", "application/vnd.api+json")
			r.Header.Set("Revision", "2026-10-15")
		},
		request: klaviyoRequest,
	},
	"mailchimp": {
		batch: 500, connections: 10, keepsList: true,
		authorize: func(r *http.Request, key string) { r.SetBasicAuth("footfall", key) },
		request: func(d *Destination, batch []message) (string, any) {
			field := "members_to_remove"
			if isEntry(batch[0].Transition) {
				field = "members_to_add"
			}
			return "/3.0/lists/" + d.List + "/segments/" + d.Tag, object{field: addresses(batch)}
		},
		ignored: func(response []byte) (out []string) {
			var body struct {
				Errors []struct {
					Addresses []string `json:"email_addresses"`
				} `json:"errors"`
			}
			_ = json.Unmarshal(response, &body) // another body lists nobody
			for _, e := range body.Errors {
				out = append(out, e.Addresses...)
			}
			return out
		},
		allIgnored: "None of the emails provided",
	},
	"brevo": {
		url: "https://api.brevo.com", rate: "10/s", batch: 150, keepsList: true,
		authorize: func(r *http.Request, key string) { r.Header.Set("Api-Key", key) },
		request: func(d *Destination, batch []message) (string, any) {
			action := "remove"
			if isEntry(batch[0].Transition) {
				action = "add"
			}
			return "/v3/contacts/lists/" + d.List + "/contacts/" + action, object{"emails": addresses(batch)}
		},
		ignored: func(response []byte) []string {
			var body struct {
				Contacts struct {
					Failure []string `json:"failure"`
				} `json:"contacts"`
			}
			_ = json.Unmarshal(response, &body) // another body lists nobody
			return body.Contacts.Failure
		},
		allIgnored: "and/or does not exist",
	},
}

type object = map[string]any

// ignoresAll reports whether a response says that the call has changed nothing.
func (t *tool) ignoresAll(status int, response []byte) bool {
	return status == http.StatusBadRequest && t.allIgnored != "" && bytes.Contains(response, []byte(t.allIgnored))
}

// addresses returns the distinct addresses of a batch.
func addresses(batch []message) []string {
	out := make([]string, len(batch))
	for i, m := range batch {
		out[i] = m.address
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// klaviyoRequest reports each transition as an event, which can start a flow, and sets a property
// of the profile, from which a segment can be made. Klaviyo's lists take only its own IDs.
func klaviyoRequest(_ *Destination, batch []message) (string, any) {
	resource := func(kind string, attributes object) object { return object{"type": kind, "attributes": attributes} }
	all := make([]object, len(batch))
	for i, m := range batch {
		metric, property := m.GetChange()+" "+m.GetAudience(), "footfall_"+m.GetAudience()
		properties := object{"audience": m.GetAudience(), "cause": m.GetCause()}
		if name := m.GetCampaign(); name != "" {
			metric, property, properties["campaign"] = "campaign "+name, "footfall_campaign_"+name, name
		} else if m.GetChange() == testChange {
			metric = testChange
		}
		maps.Copy(properties, m.fields)
		event := resource("event", object{
			"metric":    object{"data": resource("metric", object{"name": "Footfall: " + metric})},
			"unique_id": m.GetId(), "time": m.GetTime().AsTime().Format(time.RFC3339), "properties": properties, "backfill": !startsFlows(m),
		})
		profile := resource("profile", object{"email": m.address, "properties": object{property: isEntry(m.Transition)}})
		all[i] = resource("event-bulk-create", object{
			"profile": object{"data": profile}, "events": object{"data": []object{event}}, "backfill": !startsFlows(m),
		})
	}
	return "/api/event-bulk-create-jobs", object{"data": resource("event-bulk-create-job", object{"events-bulk-create": object{"data": all}})}
}

// startsFlows reports whether a message is news about the customer. Loading old orders, saving a
// rule or withdrawing a consent must not send a mail.
func startsFlows(m message) bool {
	cause := m.GetCause()
	if !isEntry(m.Transition) {
		return cause == "event" || cause == "time"
	}
	return m.GetPreviousCustomerId() == "" && cause != "rule" && cause != "import" && cause != audiences.Resync.String()
}

var listForm = regexp.MustCompile(`^[0-9A-Za-z]{1,64}$`)

// validateTool checks the settings of a mail tool, and sets its defaults.
func (d *Destination) validateTool() error {
	t, known := tools[d.Tool]
	switch {
	case d.Tool == "" && d.List == "" && d.Tag == "":
		return nil
	case !known:
		return fmt.Errorf("tool: must be one of %s, not %q", strings.Join(slices.Sorted(maps.Keys(tools)), ", "), d.Tool)
	case t.keepsList && !listForm.MatchString(d.List):
		return fmt.Errorf("list: must be the ID of the list in %s: letters and digits", d.Tool)
	case !t.keepsList && d.List != "":
		return fmt.Errorf("list: %s gets events, not a list; remove it", d.Tool)
	case d.Tool == "mailchimp" && !listForm.MatchString(d.Tag):
		return errors.New("tag: must be the numeric ID of the tag that members get in mailchimp")
	case d.Tool != "mailchimp" && d.Tag != "":
		return errors.New("tag: only mailchimp has tags; remove it")
	case t.keepsList && len(d.Fields) > 0:
		return fmt.Errorf("fields: the lists of %s take only e-mail addresses; remove it", d.Tool)
	case t.keepsList && (len(d.Audiences) > 1 || len(d.Audiences) == 0 && slices.ContainsFunc(d.Causes, func(c string) bool { return c != campaignCause })):
		return errors.New("audiences: a list holds one audience; name one, or omit audiences and causes to send only campaigns")
	case d.URL == RabbitMQ || d.URL == "" && t.url == "":
		return fmt.Errorf("url: must be the address of the API of %s, such as %s", d.Tool, cmp.Or(t.url, "https://us6.api.mailchimp.com for a key that ends in -us6"))
	case d.Batch > t.batch:
		return fmt.Errorf("batch: %s takes at most %d, not %d", d.Tool, t.batch, d.Batch)
	}
	d.URL, d.Purpose, d.Rate = cmp.Or(d.URL, t.url), cmp.Or(d.Purpose, "email"), cmp.Or(d.Rate, t.rate)
	d.Batch, d.Connections = cmp.Or(d.Batch, t.batch), cmp.Or(d.Connections, t.connections)
	switch {
	case len(d.Causes) > 0:
	case len(d.Audiences) == 0:
		d.Causes = []string{campaignCause}
	default:
		d.Causes = listCauses
	}
	return nil
}
