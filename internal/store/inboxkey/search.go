package inboxkey

// The SQL of this file is about a row i of the inbox. It serves searches that don't know the tenant, and no index helps
// with them.

const (
	tenantHeader = `(i.headers ->> 'Cdc-Relay-Tenant-Key')`
	// An erasure removes the headers, and leaves a hash of the tenant in the history.
	erasedTenant = `(i.history -> -1 ->> 'tenant_hash')`
)

func hexDigest(text string) string { return `encode(sha256(convert_to(` + text + `, 'UTF8')), 'hex')` }

func isErasedTenant(text string) string { return erasedTenant + ` = left(` + hexDigest(text) + `, 16)` }

// TenantSQL returns the expression of the row's tenant, which may be empty. An erased event has one only if a column
// still begins with it.
func TenantSQL(column string) string {
	first := `split_part(` + column + `, '/', 1)`
	return `coalesce(` + tenantHeader + `, CASE WHEN ` + isErasedTenant(first) + ` THEN ` + first + ` END, '')`
}

// HasTenantSQL returns the condition that the row, erased or not, belongs to a tenant in its stored form.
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
