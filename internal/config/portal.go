package config

import (
	"cmp"
	"maps"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/glob"
)

// Portal configures the pages on which customers manage their own endpoints.
type Portal struct {
	// Address to listen on, as in 0.0.0.0:8082; empty for no portal. It requires destinations_table.enabled and
	// parking.enabled. Put a TLS proxy in front of it.
	Listen string `yaml:"listen"`
	// The portal's public URL, as in https://webhooks.example.com. It may have a path that the proxy removes. If empty,
	// links use http:// and the listen address, with localhost for a wildcard.
	URL string `yaml:"url"`
	// Secret that signs links, with at least 32 characters. Generate it with openssl rand -base64 32. A new secret
	// revokes all links at the next restart.
	Secret string `yaml:"secret" secret:"guard"`
	// File to read secret from.
	SecretFile string `yaml:"secret_file" secret:"guard"`
	// Origins that may show the portal in an iframe, as in https://app.example.com or https://*.example.com. Empty for
	// none.
	AllowedOrigins []string `yaml:"allowed_origins"`
	// The name of your product, in the heading and the title of the pages.
	Name string `yaml:"name"`
	// The logo beside the name: an https URL, or a data URL of an image.
	LogoURL string `yaml:"logo_url"`
	// The color of buttons and links, as in "#0f766e". It needs the quotes, because # begins a comment.
	Color string `yaml:"color"`
	// The event types that customers can choose, each with its description. Empty offers the top-level event_types that
	// are not internal. The portal needs one of the two lists. With only the entry "*", customers can subscribe to any
	// type that is not internal.
	EventTypes map[string]string `yaml:"event_types"`
	// Whether customers can filter their events by fields of the payload. An endpoint with your own expression or a
	// transform has no such filter.
	Filters bool `yaml:"filters"`
	// The portal refuses to add an endpoint if the tenant already has this many.
	MaxEndpoints int `yaml:"max_endpoints"`
	// Limit on one tenant's parked events, so that a customer can't use up parking.max_rows; 0 for none. Above the
	// limit, the relay disables the tenant's endpoint with the most parked events. Events of an endpoint that succeeds
	// only count once parking.max_rows is reached, and those from a pause of yours never. Nor does an import count
	// in its first ten minutes. Keep it well below parking.max_rows.
	MaxParked int `yaml:"max_parked"`
	// The addresses or networks from which your requests reach customers, as in 203.0.113.7 or 2001:db8::/48. The portal
	// only shows them, for customers' firewalls.
	SourceAddresses []string `yaml:"source_addresses"`
	// Whether customers may enter http URLs, and private or loopback addresses. Only for development.
	AllowPrivateNetworks bool `yaml:"allow_private_networks"`
}

// RowRetry says when failed deliveries to dynamic destinations are retried.
type RowRetry struct {
	// The schedule for rows that have none in their settings. Empty uses retry.schedule. If the portal is enabled and
	// retry.schedule has its default, empty means 1m, 5m, 30m, 2h, 5h, 10h and five times 24h.
	Schedule []time.Duration `yaml:"schedule"`
}

// RowSchedule returns the retry schedule of dynamic destinations that have none in their settings.
func (c *Config) RowSchedule() []time.Duration {
	const day = 24 * time.Hour
	switch {
	case len(c.DestinationsTable.Retry.Schedule) > 0:
		return c.DestinationsTable.Retry.Schedule
	case c.Portal.Enabled() && slices.Equal(c.Retry.Schedule, Default().Retry.Schedule):
		// This is longer than the default of disable_after, so that no event is dead before its endpoint is disabled.
		return []time.Duration{
			time.Minute, 5 * time.Minute, 30 * time.Minute, 2 * time.Hour, 5 * time.Hour, 10 * time.Hour,
			day, day, day, day, day,
		}
	}
	return c.Retry.Schedule
}

// Enabled reports whether the portal is served.
func (p Portal) Enabled() bool { return p.Listen != "" }

// Catalog returns the event types that customers can choose. It is empty if they can choose any.
func (p Portal) Catalog() []string {
	if !p.hasCatalog() {
		return nil
	}
	return slices.Sorted(maps.Keys(p.EventTypes))
}

// hasCatalog is false if the only entry is "*".
func (p Portal) hasCatalog() bool {
	_, offersAny := p.EventTypes["*"]
	return len(p.EventTypes) > 1 || len(p.EventTypes) == 1 && !offersAny
}

// BaseURL returns the URL at which customers reach the portal.
func (p Portal) BaseURL() string {
	// Load has checked the address.
	host, port, _ := net.SplitHostPort(p.Listen)
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "localhost"
	}
	return cmp.Or(p.URL, "http://"+net.JoinHostPort(host, port))
}

// minPortalSecret is large because every customer can test guesses against the signature of a link.
const minPortalSecret = 32

var (
	hexColor    = regexp.MustCompile(`^#([0-9a-fA-F]{3}){1,2}$`)
	frameOrigin = regexp.MustCompile(`^(?i)https?://(\*\.)?[a-z0-9-]+(\.[a-z0-9-]+)*(:(\d+|\*))?/?$`)
)

func (c *Config) checkPortal(v checker) {
	p, v := c.Portal, v.in("portal")
	if !p.Enabled() {
		return
	}
	v.rejectIf(!c.DestinationsTable.Enabled, "listen",
		"needs destinations_table.enabled, because endpoints are rows of that table")
	v.rejectIf(!c.Parking.Enabled, "listen",
		"needs parking.enabled; otherwise a failing endpoint would stop all deliveries")
	v.rejectIf(len(p.Secret) < minPortalSecret, "secret",
		"must have at least %d characters; openssl rand -base64 32 prints one", minPortalSecret)
	v.rejectIf(p.URL != "" && (checkURL(p.URL) != nil || strings.ContainsAny(p.URL, "?@")), "url",
		"is not a URL like https://webhooks.example.com")
	isImage := strings.HasPrefix(p.LogoURL, "https://") || strings.HasPrefix(p.LogoURL, "data:image/")
	v.rejectIf(p.LogoURL != "" && !isImage, "logo_url", "must begin with https:// or data:image/")
	v.rejectIf(!hexColor.MatchString(p.Color), "color", `is %q, not a color like "#0f766e"`, p.Color)
	v.atLeastOne("max_endpoints", p.MaxEndpoints)
	v.rejectIf(p.MaxParked < 0, "max_parked", "can't be negative; 0 means no limit")
	for i, origin := range p.AllowedOrigins {
		v.rejectIf(!frameOrigin.MatchString(origin), indexed("allowed_origins", i),
			"is %q, not an origin like https://app.example.com", origin)
	}
	for name := range p.EventTypes {
		_, err := glob.NewMatcher(glob.Patterns([]string{name}))
		v.rejectIf(err != nil, "event_types", "has %q, which is not an event type or a pattern", name)
	}
	for _, text := range p.SourceAddresses {
		_, notAddress := netip.ParseAddr(text)
		_, notNetwork := netip.ParsePrefix(text)
		v.rejectIf(notAddress != nil && notNetwork != nil, "source_addresses", "has %q, not an IP address or network", text)
	}
}
