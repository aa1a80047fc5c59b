package layout

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// rulePages have tables of rules. Such a table has the columns Rule, Function and Test, and may have others. The last
// two name their functions in backquotes; see functionNames.
var rulePages = []string{"docs/development/dispatcher.md", "docs/development/inbox.md"}

func TestEachRuleNamesItsFunctionAndItsTest(t *testing.T) {
	t.Parallel()
	tests := functionNames(t, isTestFile)
	for name := range tests {
		tests[name] = strings.HasPrefix(name, "Test") || strings.HasPrefix(name, "Fuzz")
	}
	declared := map[string]map[string]bool{"Function": functionNames(t, isProductFile), "Test": tests}
	for _, page := range rulePages {
		rules := rulesOf(t, page)
		if len(rules) == 0 {
			t.Errorf("%s has no table with the column Rule", page)
		}
		for _, rule := range rules {
			for column, exists := range declared {
				names := quoted.FindAllStringSubmatch(rule[column], -1)
				if len(names) == 0 {
					t.Errorf("%s: the rule %.40q has no name in the column %s", page, rule["Rule"], column)
				}
				for _, name := range names {
					if !exists[name[1]] {
						t.Errorf("%s: the rule %.40q names %s, which is not declared", page, rule["Rule"], name[1])
					}
				}
			}
		}
	}
}

// rulesOf returns the cells of each rule by their columns.
func rulesOf(t *testing.T, page string) (rules []map[string]string) {
	text, err := os.ReadFile("../../" + page)
	if err != nil {
		t.Fatal(err)
	}
	var columns []string
	for line := range strings.Lines(string(text)) {
		cells := strings.Split(strings.ReplaceAll(line, `\|`, ""), "|")
		for i := range cells {
			cells[i] = strings.TrimSpace(cells[i])
		}
		switch {
		case !strings.HasPrefix(line, "|"):
			columns = nil
		case columns == nil:
			columns = cells
		case slices.Contains(columns, "Rule") && !strings.HasPrefix(cells[1], "--"):
			rule := make(map[string]string)
			for i := range min(len(columns), len(cells)) {
				rule[columns[i]] = cells[i]
			}
			rules = append(rules, rule)
		}
	}
	return rules
}
