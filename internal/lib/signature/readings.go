package signature

import (
	"encoding/base64"
	"html"
	"net/url"
	"regexp"
	"slices"
)

// This file has the ways in which providers change a secret or a URL before they sign. The text as it is written stays
// valid too.

// secretReading is a second way to derive the key from a secret.
type secretReading string

const (
	// The libraries of Standard Webhooks decode a secret from base64 even if it lacks whsec_.
	bareBase64 secretReading = "base64"
	// WooCommerce decodes the HTML entities of & < > " and ' in a secret, as in a&amp;b.
	htmlEntities secretReading = "html"
)

var specialEntities = regexp.MustCompile(`&(amp|lt|gt|quot|#0*(34|38|39|60|62)|#[xX]0*2[267]);`)

// extend returns the secrets, followed by the other reading of each that has one.
func (r secretReading) extend(secrets []string) []string {
	all := slices.Clone(secrets)
	for _, secret := range secrets {
		if other := r.apply(secret); other != secret {
			all = append(all, other)
		}
	}
	return all
}

func (r secretReading) apply(secret string) string {
	switch r {
	case bareBase64:
		// Only one text gives each key with strict decoding, so the key is as hard to guess as the secret.
		key, err := base64.StdEncoding.Strict().DecodeString(secret)
		if err == nil && len(key) > 0 {
			return "whsec_" + secret
		}
	case htmlEntities:
		return specialEntities.ReplaceAllStringFunc(secret, html.UnescapeString)
	}
	return secret
}

// hubSpotEscapes matches the escapes of : / ? @ ! $ ' ( ) * , and ; which HubSpot decodes in the URL that it signs.
// https://developers.hubspot.com/docs/guides/apps/authentication/validating-requests
var hubSpotEscapes = regexp.MustCompile(`(?i)%(2[14789ACF]|3[ABF]|40)`)

// decodeEscapes decodes the percent-encoded characters that a pattern matches.
func decodeEscapes(text string, escapes *regexp.Regexp) string {
	return escapes.ReplaceAllStringFunc(text, func(escape string) string {
		decoded, _ := url.PathUnescape(escape) // The patterns match only valid escapes.
		return decoded
	})
}
