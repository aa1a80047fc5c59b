package reference

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/config/document"
	"github.com/cdc-relay/cdc-relay/internal/lib/parse"
)

// descriptions are the comments of fields, by type and field, as in Config.Slot.
type descriptions map[string]string

// readDescriptions reads the descriptions from the source files that the program was built from.
func readDescriptions() descriptions {
	// Reading embedded files can't fail.
	entries, _ := config.TypeSources.ReadDir(".")
	found := make(descriptions)
	for _, entry := range entries {
		text, _ := config.TypeSources.ReadFile(entry.Name())
		// The compiler has parsed it.
		file, _ := parser.ParseFile(token.NewFileSet(), entry.Name(), text, parser.ParseComments)
		for node := range ast.Preorder(file) {
			if spec, isType := node.(*ast.TypeSpec); isType {
				if body, isStruct := spec.Type.(*ast.StructType); isStruct {
					found.add(spec.Name.Name, body)
				}
			}
		}
	}
	return found
}

func (w descriptions) add(typeName string, body *ast.StructType) {
	for _, field := range body.Fields.List {
		for _, name := range field.Names {
			w[typeName+"."+name.Name] = strings.Join(strings.Fields(field.Doc.Text()), " ")
		}
	}
}

// of returns the description of a field, or "" for a type of another package.
func (w descriptions) of(t reflect.Type, field string) string { return w[t.Name()+"."+field] }

// Key is one setting.
type Key struct {
	Path        string // as in destinations[0].url
	Env         string // the variable that sets it; "" for a group
	Default     string // as in a configuration file; "" for a group
	Description string
	Choices     []string // the allowed values, if they are few
	Group       bool     // it contains other keys

	value reflect.Value // the default
}

// Keys returns all settings in the order of their types. Groups come last at each level. The first entry of a list
// stands for all of them.
func Keys() []Key {
	defaults := config.Default()
	return appendKeys(nil, readDescriptions(), reflect.ValueOf(&defaults).Elem(), "")
}

func appendKeys(keys []Key, w descriptions, v reflect.Value, path string) []Key {
	var groups []Key
	for i := range v.NumField() {
		field, value := v.Type().Field(i), v.Field(i)
		if !field.IsExported() || field.Tag.Get("yaml") == "-" {
			continue
		}
		key := Key{Path: path + field.Tag.Get("yaml"), Description: w.of(v.Type(), field.Name), value: value}
		switch {
		case value.Kind() == reflect.Struct:
			key.Group = true
			groups = appendKeys(append(groups, key), w, value, key.Path+".")
		case value.Kind() == reflect.Slice && value.Type().Elem().Kind() == reflect.Struct:
			key.Group = true
			groups = appendKeys(append(groups, key), w, entryOf(value.Type()), key.Path+"[0].")
		default:
			key.Env, key.Default = document.Variable(key.Path), valueText(value)
			for rule := range strings.SplitSeq(field.Tag.Get("jsonschema"), ",") {
				if choice, isEnum := strings.CutPrefix(rule, "enum="); isEnum && choice != "" {
					key.Choices = append(key.Choices, choice)
				}
			}
			keys = append(keys, key)
		}
	}
	return append(keys, groups...)
}

// entryOf returns an entry of a list with all defaults.
func entryOf(list reflect.Type) reflect.Value {
	entry := reflect.New(list.Elem())
	if d, ok := entry.Interface().(interface{ ApplyDefaults() }); ok {
		d.ApplyDefaults()
	}
	return entry.Elem()
}

// valueText formats a value as in a configuration file.
func valueText(v reflect.Value) string {
	if d, isDuration := v.Interface().(time.Duration); isDuration {
		return parse.FormatDuration(d)
	}
	switch v.Kind() {
	case reflect.String:
		return strconv.Quote(v.String())
	case reflect.Float64:
		return parse.FormatNumber(v.Float())
	case reflect.Map:
		var entries []string
		for name, text := range v.Seq2() {
			entries = append(entries, valueText(name)+": "+valueText(text))
		}
		slices.Sort(entries)
		return "{" + strings.Join(entries, ", ") + "}"
	case reflect.Slice:
		entries := make([]string, v.Len())
		for i := range entries {
			entries[i] = valueText(v.Index(i))
		}
		return "[" + strings.Join(entries, ", ") + "]"
	}
	return fmt.Sprint(v.Interface())
}
