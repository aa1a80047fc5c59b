package destination

import "encoding/json"

const payloadVersionKey = "payload_version"

// PayloadVersion returns the version that the row's settings state, or "".
func (r Row) PayloadVersion() string {
	var settings map[string]json.RawMessage
	_ = json.Unmarshal(r.Settings, &settings) // Anything but an object makes the row INVALID.
	var name string
	if json.Unmarshal(settings[payloadVersionKey], &name) != nil {
		return string(settings[payloadVersionKey]) // a number, as in a version 2
	}
	return name
}

// SetPayloadVersion states a version in the row's settings.
func (r *Row) SetPayloadVersion(name string) { r.SetSetting(payloadVersionKey, name) }

// SetSetting replaces one key of the row's settings. nil removes it.
func (r *Row) SetSetting(key string, value any) {
	var settings map[string]json.RawMessage
	_ = json.Unmarshal(r.Settings, &settings) // A row without settings has none to keep.
	if settings == nil {
		settings = make(map[string]json.RawMessage)
	}
	delete(settings, key)
	if value != nil {
		settings[key], _ = json.Marshal(value) // Callers pass texts, and maps and lists of them.
	}
	r.Settings, _ = json.Marshal(settings)
}
