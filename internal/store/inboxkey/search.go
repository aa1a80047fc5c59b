package inboxkey

// The SQL of this file is about the tenant of a row i of the inbox. No index helps with a search by it.

const (
	tenantHeader = `(i.headers ->> 'Cdc-Relay-Tenant-Key')`
	// An erasure removes the headers, and leaves a hash of the tenant in the history.
	erasedTenant = `(i.history -> -1 ->> 'tenant_hash')`
)

func hexDigest(text string) string { return `encode(sha256(convert_to(` + text + `, 'UTF8')), 'hex')` }

func shortDigest(text string) string { return `left(` + hexDigest(text) + `, 16)` }

func isErasedTenant(text string) string { return erasedTenant + ` = ` + shortDigest(text) }

// ErasedTenantSQL returns the object that an erasure adds to its entry in the history; empty without a tenant.
func ErasedTenantSQL() string {
	return `jsonb_strip_nulls(jsonb_build_object('tenant_hash', ` + shortDigest(tenantHeader) + `))`
}

// TenantSQL returns the expression of the row's tenant, which may be empty. An erased event has one only if a column
// still begins with it.
func TenantSQL(column string) string {
	first := `split_part(` + column + `, '/', 1)`
	return `coalesce(` + tenantHeader + `, CASE WHEN ` + isErasedTenant(first) + ` THEN ` + first + ` END, '')`
}

// HasTenantSQL returns the condition that the row, erased or not, belongs to a tenant in its stored form. It is
// null for a row without a tenant.
func HasTenantSQL(tenant string) string {
	return `coalesce(` + tenantHeader + ` = ` + tenant + `, ` + isErasedTenant(tenant) + `)`
}

// OfTenantSQL returns the condition that a column has the result of OfTenant, or its hash, for the row's tenant and one
// key of an array. Its first comparisons spare most rows the reading of their headers.
func OfTenantSQL(column, keys string) string {
	own := `replace(replace(` + TenantSQL(column) + `, '%', '%25'), '/', '%2F') || '/' || key`
	return `(strpos(` + column + `, '/') > 0 OR starts_with(` + column + `, 'sha256:'))
		AND EXISTS (SELECT FROM unnest(` + keys + `) key WHERE CASE
			WHEN right(` + column + `, length(key) + 1) = '/' || key THEN ` + column + ` = ` + own + `
			WHEN starts_with(` + column + `, 'sha256:') THEN ` + column + ` = 'sha256:' || ` + hexDigest(own) + ` END)`
}

// FormsOfTenants is Forms for keys that may be stored under the names of some tenants.
func (c Column) FormsOfTenants(tenants []string, keys ...string) []string {
	forms := c.Forms(keys...)
	for _, tenant := range Tenant.Forms(tenants...) {
		for _, key := range keys {
			forms = append(forms, c.Forms(OfTenant(tenant, key), OfTenant(tenant, c.Stored(key)))...)
		}
	}
	return forms
}
