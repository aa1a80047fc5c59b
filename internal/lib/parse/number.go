package parse

import (
	"math"
	"regexp"
	"strconv"
	"strings"
)

var (
	// ambiguous matches 8.192 and 8,192, which are a fraction in one country and thousands in another.
	ambiguous  = regexp.MustCompile(`^([-+]?[1-9]\d{0,2})[.,](\d{3})$`)
	thousands  = regexp.MustCompile(`^[-+]?[1-9]\d{0,2}(?:(?:[ '’]\d{3})+|(?:,\d{3}){2,}|(?:\.\d{3}){2,})$`)
	separators = strings.NewReplacer(" ", "", "'", "", "’", "", ",", "", ".", "")
)

// plainNumber removes separators of thousands, and turns a decimal comma into a point.
func plainNumber(text string) (string, error) {
	clean := normalize(text)
	if parts := ambiguous.FindStringSubmatch(clean); parts != nil {
		fraction, _ := strconv.ParseFloat(parts[1]+"."+parts[2], 64)
		readings := parts[1] + parts[2] + " or " + FormatNumber(fraction)
		return "", &Error{text, "it can mean " + readings + "; write one of them"}
	}
	if thousands.MatchString(clean) {
		return separators.Replace(clean), nil
	}
	return strings.ReplaceAll(strings.ReplaceAll(clean, "_", ""), ",", "."), nil
}

// Number reads a finite number: 2.5, 2,5, 1e3, 1_000 or 1,000,000. A single point is a decimal point, also in 16.667.
// It rejects 1,000 as ambiguous.
func Number(text string) (float64, error) {
	if clean := normalize(text); ambiguous.MatchString(clean) && strings.Contains(clean, ".") {
		return strconv.ParseFloat(clean, 64)
	}
	plain, err := plainNumber(text)
	if err != nil {
		return 0, err
	}
	n, err := strconv.ParseFloat(plain, 64)
	if err != nil || math.IsNaN(n) || math.IsInf(n, 0) {
		return 0, &Error{text, "it must be a number, as in 2.5"}
	}
	return n, nil
}

// FormatNumber writes a number unambiguously: 8.1920, not 8.192.
func FormatNumber(n float64) string {
	text := strconv.FormatFloat(n, 'f', -1, 64)
	if ambiguous.MatchString(text) {
		text += "0"
	}
	return text
}

// Integer reads a whole number in the forms of Number, or after 0x, 0o or 0b. A leading zero doesn't make it octal.
// It rejects 1.000 as ambiguous.
func Integer(text string) (int64, error) {
	plain, err := plainNumber(text)
	if err != nil {
		return 0, err
	}
	for _, base := range []int{10, 0} {
		if n, err := strconv.ParseInt(plain, base, 64); err == nil {
			return n, nil
		}
	}
	const exact = 1 << 53 // A float64 holds every integer below this.
	if n, err := Number(text); err == nil && n == math.Trunc(n) && math.Abs(n) < exact {
		return int64(n), nil
	}
	return 0, &Error{text, "it must be a whole number, as in 1000"}
}

// AutoConcurrency is the meaning of auto. Few receivers reach that ceiling.
const AutoConcurrency = 1024

// Concurrency reads a whole number, or auto.
func Concurrency(text string) (int64, error) {
	if strings.EqualFold(normalize(text), "auto") {
		return AutoConcurrency, nil
	}
	if _, err := plainNumber(text); err != nil {
		return 0, err
	}
	n, err := Integer(text)
	if err != nil {
		return 0, &Error{text, "it must be a whole number, as in 64, or auto"}
	}
	return n, nil
}

// Ratio reads a part of a whole: 0.5 or 50%. Here 1.000 can only mean 1. The caller checks the range.
func Ratio(text string) (float64, error) {
	number, isPercent := strings.CutSuffix(normalize(text), "%")
	n, err := strconv.ParseFloat(strings.ReplaceAll(strings.TrimSpace(number), ",", "."), 64)
	if err != nil || math.IsNaN(n) {
		return 0, &Error{text, "it must be a number from 0 to 1, as in 0.5 or 50%"}
	}
	if isPercent {
		n /= 100
	}
	return n, nil
}

// Bool reads the spellings of YAML, Postgres and shells, in any case.
func Bool(text string) (bool, error) {
	switch strings.ToLower(normalize(text)) {
	case "true", "t", "yes", "y", "on", "1":
		return true, nil
	case "false", "f", "no", "n", "off", "0":
		return false, nil
	}
	return false, &Error{text, "it must be true or false"}
}
