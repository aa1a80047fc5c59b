// Package apidoc compares an API and its answers with its OpenAPI document.
package apidoc

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/tidwall/gjson"
)

// Document is an OpenAPI 3.1 document. It is safe for concurrent use.
type Document struct {
	Operations []string // as in "GET /api/v1/replays/{id}"

	text     gjson.Result
	routes   http.ServeMux
	mu       sync.Mutex
	compiler *jsonschema.Compiler
}

const location = "urn:openapi"

// Read returns a function that reads a document at its first call.
func Read(file string) func(testing.TB) *Document {
	once := sync.OnceValues(func() (*Document, error) { return read(file) })
	return func(t testing.TB) *Document {
		t.Helper()
		d, err := once()
		if err != nil {
			t.Fatalf("read %s: %v", file, err)
		}
		return d
	}
}

func read(file string) (*Document, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var whole map[string]any
	if err := json.Unmarshal(text, &whole); err != nil {
		return nil, err
	}
	d := &Document{text: gjson.ParseBytes(text), compiler: jsonschema.NewCompiler()}
	d.compiler.AssertFormat()
	for path, methods := range whole["paths"].(map[string]any) {
		for method := range methods.(map[string]any) {
			operation := strings.ToUpper(method) + " " + path
			d.Operations = append(d.Operations, operation)
			d.routes.Handle(operation, http.NotFoundHandler())
		}
	}
	return d, d.compiler.AddResource(location, whole)
}

// OperationOf returns the operation of a request, or "" if the document doesn't have it.
func (d *Document) OperationOf(r *http.Request) string {
	_, operation := d.routes.Handler(r)
	return operation
}

// Check fails the test if the answer to one of the operations doesn't match its schema.
func (d *Document) Check(t testing.TB, response *http.Response, body string) {
	t.Helper()
	operation := d.OperationOf(response.Request)
	method, path, isKnown := strings.Cut(operation, " ")
	if !isKnown {
		return
	}
	answer := "/components/responses/Problem"
	if response.StatusCode < http.StatusBadRequest {
		escaped := url.PathEscape(strings.ReplaceAll(path, "/", "~1"))
		answer = fmt.Sprintf("/paths/%s/%s/responses/%d", escaped, strings.ToLower(method), response.StatusCode)
	} else if !d.listsCodeOf(body) {
		t.Errorf("the OpenAPI document lacks the code of the answer to %s: %.500s", operation, body)
	}
	mediaType, _, _ := strings.Cut(response.Header.Get("Content-Type"), ";")
	if response.Header.Get("Content-Disposition") != "" { // A file is described as one string.
		quoted, _ := json.Marshal(body) // Encoding a string can't fail.
		body = string(quoted)
	}
	if err := d.validate(answer+"/content/"+strings.ReplaceAll(mediaType, "/", "~1")+"/schema", body); err != nil {
		t.Errorf("the answer %d to %s doesn't match the OpenAPI document: %v\n%.500s",
			response.StatusCode, operation, err, body)
	}
}

func (d *Document) validate(pointer, body string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	schema, err := d.compiler.Compile(location + "#" + pointer)
	if err != nil {
		return err
	}
	value, err := jsonschema.UnmarshalJSON(strings.NewReader(body))
	if err != nil {
		return err
	}
	return schema.Validate(value)
}
