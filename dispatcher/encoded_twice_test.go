package dispatcher_test

import (
	"testing"
	"testing/synctest"

	"github.com/cdc-relay/cdc-relay/dispatcher/match"
)

func TestPayloadThatIsEncodedTwiceIsReportedIfItsFieldsAreRead(t *testing.T) {
	t.Parallel()
	const encoded = `"{\"total\": 1}"`
	filter := match.Filter{Conditions: []match.Condition{{Field: "total", Values: []string{"1"}}}}
	for name, c := range map[string]struct {
		rules            match.Rules
		transforms, want bool
		payload          string
	}{
		"expression":           {rules: match.Rules{Expression: "payload.total == 1"}, payload: encoded, want: true},
		"filter":               {rules: match.Rules{Expression: filter.Expression()}, payload: encoded, want: true},
		"transform":            {transforms: true, payload: encoded, want: true},
		"neither":              {payload: encoded},
		"ordinary string":      {transforms: true, payload: `"paid"`},
		"another event type":   {rules: match.Rules{EventTypes: []string{"other"}}, transforms: true, payload: encoded},
		"expression on a text": {rules: match.Rules{Expression: `payload.contains("total")`}, payload: encoded},
	} {
		virtual(t, name, func(t *testing.T) {
			destination := toServer("main", &server{takes: fixed(ms)}, 1)
			destination.Match, destination.TransformsFields = c.rules, c.transforms
			s := simulate(t, destination)
			e := event("7", "order.paid", "")
			e.Payload = []byte(c.payload)
			s.emit(e)
			synctest.Wait()
			if last := s.LastEncodedTwice(); (last != nil) != c.want || c.want && last.EventID != "7" {
				t.Errorf("the dispatcher reports %+v, want a report: %t", last, c.want)
			}
		})
	}
}
