package match

import (
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

const numbers = `{"id": 1234567890123456789, "next": 1234567890123456790, "negative": -1234567890123456789,
	"unsigned": 18446744073709551614, "edge": 9007199254740992, "scaled": 1234567890123456789.00, "short": 12345678,
	"items": [{"id": 1234567890123456789}], "ids": [1234567890123456789], "ns": 1700000000500000000,
	"lowest": -9223372036854775808, "huge": 100000000000000000000000, "n": 7, "price": 2.5, "text": "a", "none": null}`

func wantMatches(t *testing.T, want bool, expressions ...string) {
	t.Helper()
	for _, expression := range expressions {
		for _, limited := range []bool{false, true} {
			matcher, err := New(Rules{Expression: expression, Limited: limited})
			if err != nil {
				t.Fatalf("%s: %v", expression, err)
			}
			if got, err := matcher.Matches(&outbox.Event{Payload: []byte(numbers)}); got != want || err != nil {
				t.Errorf("%s: %t, %v; want %t", expression, got, err, want)
				break
			}
		}
	}
}

func TestIntegersOf64BitsAreExact(t *testing.T) {
	t.Parallel()
	wantMatches(t, true,
		`payload.id == 1234567890123456789 && payload.id != 1234567890123456790`,
		`1234567890123456789 == payload.id && 1234567890123456790 != payload["id"]`,
		`payload.id < 1234567890123456790 && payload.id > 1234567890123456788u`,
		`payload.id != payload.next && payload.id < payload.next`,
		`payload.negative == -1234567890123456789 && payload.negative > -1234567890123456790`,
		`payload.unsigned == 18446744073709551614u && payload.unsigned < 18446744073709551615u`,
		`payload.edge == 9007199254740992 && payload.edge != 9007199254740993`,
		`payload.scaled == payload.id && payload.scaled != payload.next`,
		`payload.id in [1, 1234567890123456789] && !(payload.next in [1, 1234567890123456789])`,
		`payload.unsigned in [18446744073709551614u] && !(payload.unsigned in [18446744073709551615u])`,
		`1234567890123456789 in payload.ids && !(1234567890123456790 in payload.ids)`,
		`payload.id in {1234567890123456789: true}`,
		`payload.items.all(i, i.id == 1234567890123456789 && i.id != 1234567890123456790)`,
		`payload.items == [{"id": 1234567890123456789}] && payload.items != [{"id": 1234567890123456790}]`,
		`string(payload.id) == "1234567890123456789" && string(payload.unsigned) == "18446744073709551614"`,
		`string(payload.short) == "12345678"`,
		`int(payload.id) + 1 == 1234567890123456790 && uint(payload.unsigned) == 18446744073709551614u`,
		`payload.id % 10 == 9 && payload.unsigned % 10 == 4`,
	)
}

func TestPayloadNumbersAreDoublesInArithmetic(t *testing.T) {
	t.Parallel()
	wantMatches(t, true,
		`payload.n / 2 > 3 && payload.n % 2 == 1 && payload.n * payload.price == 17.5 && 7 / 2 == 3`,
		`payload.ns / 1000000000 > 1700000000 && int(payload.ns) / 1000000000 == 1700000000`,
		`payload.id * 100 > payload.id && payload.id / payload.ns > 0.7`,
		`payload.ids.all(id, id * id > 1e36)`,
		`(payload.n > 0 ? payload.id : 0) * 100 > 0`,
		`payload.unsigned + 10 > 0 && 1 - payload.unsigned < 0`,
		`-payload.unsigned < 0 && -payload.lowest > 0 && -payload.n == -7`,
		`9007199254740993 + 2 - 9007199254740993 == 2`,
		`type(payload.id) == double && type(payload.n) == double && type(payload.text) == string`,
		`payload.id == 1234567890123456789.0 && payload.id in [1234567890123456789.0] && !(payload.id in [1e18])`,
		`payload.huge == 1e23 && double(payload.id) > 1e18`,
		`string(payload.price) == "2.5" && string(payload.text) == "a" && string(payload.huge) == "1e+23"`,
		`string(payload.short + payload.short) == "2.4691356e+07"`,
	)
	wantMatches(t, false, `string(payload.none) != ""`, `string(payload.absent) != ""`, `-payload.none < 1`)
}

func TestTextAfterJSONIsRejected(t *testing.T) {
	t.Parallel()
	for _, text := range []string{``, `1 2`, `{"a": 1}}`, `{"a":`} {
		if value, err := parseJSON([]byte(text)); err == nil {
			t.Errorf("%q is read as %v", text, value)
		}
	}
}
