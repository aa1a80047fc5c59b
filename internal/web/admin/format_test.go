package admin

import (
	"slices"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/operator/status"
)

func TestAuditDetailsAreReadable(t *testing.T) {
	t.Parallel()
	for object, want := range map[string][]detail{
		`{}`: nil,
		`{"selected": "{[1,41),[44,45)}", "because": "old"}`: {{"previewed rows", "41"}},
		`{"selected": "{}"}`:                              {{"previewed rows", "0"}},
		`{"ids": [9007199254740993]}`:                     {{"ids", "9007199254740993"}},
		`{"ids": [1,2,3,4,5,6,7,8,9,10,11,12]}`:           {{"ids", "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, and 2 more"}},
		`{"filter": {"since": "2026-01-02T03:04:05.6Z"}}`: {{"since", "2026-01-02 04:04:05"}},
		`{"change": {"url": null, "event_types": []}}`:    {{"event types", "(empty)"}},
		`[true]`: {{"detail", "[true]"}},
	} {
		if got := details([]byte(object), time.FixedZone("", 3600)); !slices.Equal(got, want) {
			t.Errorf("%s is shown as %q, want %q", object, got, want)
		}
	}
}

func TestNoticeReplacesTheAllClear(t *testing.T) {
	t.Parallel()
	var d overviewData
	d.Notices = []status.Finding{{Level: status.OK, Sentence: "a notice"}}
	for level, want := range map[status.Level]int{status.OK: 1, status.Warning: 2} {
		d.Summary.Level = level
		if got := d.Headlines(); len(got) != want || got[want-1].Sentence != "a notice" {
			t.Errorf("with a summary that is %s, the overview begins with %+v", level, got)
		}
	}
}
