package export

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"errors"
	"io"
	"iter"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/cdc-relay/cdc-relay/test/property"
)

var textColumn = []Column[string]{{"text", func(text string) any { return text }}}

func rowsOf(end error, texts ...string) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		for _, text := range texts {
			if !yield(text, nil) {
				return
			}
		}
		if end != nil {
			yield("", end)
		}
	}
}

func written(f Format, end error, texts ...string) (string, error) {
	var out bytes.Buffer
	_, err := Write(&out, f, textColumn, rowsOf(end, texts...))
	return out.String(), err
}

func TestTextStaysTextInASpreadsheet(t *testing.T) {
	for text, want := range map[string]string{
		"=1+1": "'=1+1", "+1": "'+1", "-1": "'-1", "@SUM(A1)": "'@SUM(A1)", "\t=1": "'\t=1", " =1": "' =1", "＝1": "'＝1",
		"'quoted": "''quoted", "007": "'007", "1234567890123456": "'1234567890123456",
		"0": "0", "123456789012345": "123456789012345", "a=b": "a=b", "say \"hi\",\nthen go": "say \"hi\",\nthen go",
	} {
		file, err := written(CSV, nil, text)
		rows, unreadable := csv.NewReader(strings.NewReader(file)).ReadAll()
		if err != nil || unreadable != nil || len(rows) != 2 || rows[1][0] != want {
			t.Errorf("%q: got %q (%v, %v), want %q", text, rows, err, unreadable, want)
		}
	}
}

func TestEachTextCanBeReadBack(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		texts := rapid.SliceOfN(rapid.String(), 1, 5).Draw(t, "texts")
		table, _ := written(CSV, nil, texts...)
		rows, err := csv.NewReader(strings.NewReader(table)).ReadAll()
		if err != nil || len(rows) != len(texts)+1 {
			t.Fatalf("CSV has %d rows: %v", len(rows), err)
		}
		objects, _ := written(JSONLines, nil, texts...)
		lines := strings.Split(objects, "\n")
		for i, text := range texts {
			var object struct{ Text string }
			if err := json.Unmarshal([]byte(lines[i]), &object); err != nil || object.Text != text {
				t.Errorf("JSON Lines has %q, want %q: %v", lines[i], text, err)
			}
			// The reader turns CRLF into LF.
			if got := strings.TrimPrefix(rows[i+1][0], "'"); got != strings.ReplaceAll(text, "\r\n", "\n") {
				t.Errorf("CSV has %q, want %q", got, text)
			}
		}
	})
}

func TestValuesOfEachType(t *testing.T) {
	var columns []Column[string]
	local := time.Date(2027, 1, 8, 15, 0, 0, 0, time.FixedZone("", 3600))
	for i, value := range []any{nil, -3, 1.5, []int{500, 0}, local} {
		columns = append(columns, Column[string]{string(rune('a' + i)), func(string) any { return value }})
	}
	for f, want := range map[Format]string{
		CSV:       "\uFEFFa,b,c,d,e,end_of_export\n,-3,1.5,\"[500,0]\",2027-01-08T14:00:00.000000Z,1\n",
		JSONLines: `{"b":-3,"c":1.5,"d":[500,0],"e":"2027-01-08T14:00:00.000000Z","end_of_export":1}` + "\n",
	} {
		var out strings.Builder
		if _, err := Write(&out, f, columns, rowsOf(nil, "")); err != nil || out.String() != want {
			t.Errorf("%s: got %q (%v), want %q", f, out.String(), err, want)
		}
	}
}

func TestOnlyACompleteExportHasItsEnd(t *testing.T) {
	broken := errors.New("broken")
	for _, c := range []struct {
		format Format
		end    error
		texts  []string
		want   string
	}{
		{CSV, nil, []string{"a", "b"}, "\uFEFFtext,end_of_export\na,\nb,2\n"},
		{CSV, nil, nil, "\uFEFFtext,end_of_export\n"},
		{CSV, broken, []string{"a", "b"}, "\uFEFFtext,end_of_export\na,\n" + brokeOff},
		{CSV, broken, nil, ""},
		{JSONLines, nil, []string{"a", "b"}, `{"text":"a"}` + "\n" + `{"text":"b","end_of_export":2}` + "\n"},
		{JSONLines, broken, []string{"a", "b"}, `{"text":"a"}` + "\n" + brokeOff},
	} {
		if got, err := written(c.format, c.end, c.texts...); got != c.want || err != c.end {
			t.Errorf("%s of %q: got %q (%v), want %q (%v)", c.format, c.texts, got, err, c.want, c.end)
		}
	}
}

func TestDownloadFailsIfTheExportBreaksOff(t *testing.T) {
	broken := errors.New("broken")
	for name, c := range map[string]struct {
		rows     iter.Seq2[string, error]
		status   int
		isBroken bool
	}{
		"complete":          {rowsOf(nil, "a"), http.StatusOK, false},
		"empty":             {rowsOf(nil), http.StatusOK, false},
		"before the first":  {rowsOf(broken), http.StatusServiceUnavailable, false},
		"after the first 2": {rowsOf(broken, "a", "b"), http.StatusOK, true},
	} {
		failures := make(chan error, 1)
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			err := Serve(w, "rows", JSONLines, func(out io.Writer) error {
				_, err := Write(out, JSONLines, textColumn, c.rows)
				return err
			}, func(err error) { failures <- err })
			if err != nil {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		}))
		response, err := server.Client().Get(server.URL)
		if err != nil {
			t.Fatal(err)
		}
		_, err = io.ReadAll(response.Body)
		response.Body.Close()
		server.Close()
		isFile := response.Header.Get("Content-Disposition") == "attachment; filename=rows.jsonl"
		if response.StatusCode != c.status || isFile != (c.status == http.StatusOK) || (err != nil) != c.isBroken ||
			(len(failures) == 1) != c.isBroken {
			t.Errorf("%s: status %d, a file: %t, error %v, %d failures", name, response.StatusCode, isFile, err, len(failures))
		}
	}
}
