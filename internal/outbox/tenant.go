package outbox

import "hash/crc32"

// TenantKey stands for a tenant where only its turn matters. It is positive, and doesn't contain the name.
// Two tenants with the same key share a turn, and nothing else. Keys are stored, so their function must not change.
type TenantKey = int32

// KeyOfTenant returns the key of a tenant. The events without a tenant have a key too.
func KeyOfTenant(tenant string) TenantKey {
	return TenantKey(crc32.ChecksumIEEE([]byte(tenant))>>2 + 1)
}
