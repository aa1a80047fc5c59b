// Receives webhooks: verifies each, and applies each event once. For ASP.NET Core 8 with the package Npgsql.
//
// DATABASE (Host=…;Database=…) and WEBHOOK_SECRETS (whsec_…, space-separated) configure it.
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using Npgsql;

var tolerance = TimeSpan.FromMinutes(5);
var secrets = Environment.GetEnvironmentVariable("WEBHOOK_SECRETS")!.Split(' ')
    .Select(secret => Convert.FromBase64String(secret.StartsWith("whsec_") ? secret[6..] : secret)).ToArray();
await using var database = NpgsqlDataSource.Create(Environment.GetEnvironmentVariable("DATABASE")!);
var app = WebApplication.CreateBuilder(args).Build();

app.MapPost("/", async (HttpRequest request) =>
{
    using var memory = new MemoryStream();
    await request.Body.CopyToAsync(memory); // the raw bytes, before any parsing
    var body = memory.ToArray();
    var id = request.Headers["webhook-id"].ToString();
    if (!Verified(id, request.Headers["webhook-timestamp"].ToString(), request.Headers["webhook-signature"].ToString(), body))
        return Results.Unauthorized();
    await Apply(id, request.Headers["cdc-relay-replay"].ToString(), JsonDocument.Parse(body).RootElement);
    return Results.NoContent();
});
app.Run();

// Verified reports whether the request is recent and signed with one of our secrets.
bool Verified(string id, string timestamp, string signatures, byte[] body)
{
    if (!long.TryParse(timestamp, out var seconds) || (DateTimeOffset.UtcNow - DateTimeOffset.FromUnixTimeSeconds(seconds)).Duration() > tolerance)
        return false;
    byte[] content = [.. Encoding.UTF8.GetBytes($"{id}.{timestamp}."), .. body];
    return secrets.Any(key =>
    {
        var expected = Encoding.ASCII.GetBytes("v1," + Convert.ToBase64String(HMACSHA256.HashData(key, content)));
        return signatures.Split(' ').Any(given => CryptographicOperations.FixedTimeEquals(expected, Encoding.UTF8.GetBytes(given)));
    });
}

// Apply applies an event in the transaction that records its id, so both happen or neither.
// A replay applies it once more, and overwrites the earlier result.
async Task Apply(string id, string replay, JsonElement payload)
{
    if (!payload.TryGetProperty("total", out _)) return; // another kind of event, such as a test event
    await using var connection = await database.OpenConnectionAsync();
    await using var transaction = await connection.BeginTransactionAsync();
    await using var remember = new NpgsqlCommand(
        "INSERT INTO webhooks_applied (id, replay) VALUES ($1, $2) ON CONFLICT DO NOTHING", connection, transaction)
    { Parameters = { new() { Value = id }, new() { Value = replay } } };
    if (await remember.ExecuteNonQueryAsync() == 1)
    {
        await using var book = new NpgsqlCommand(
            "INSERT INTO ledger (event_id, total) VALUES ($1, $2) " +
            "ON CONFLICT (event_id) DO UPDATE SET total = excluded.total", connection, transaction)
        { Parameters = { new() { Value = id }, new() { Value = payload.GetProperty("total").GetDecimal() } } };
        await book.ExecuteNonQueryAsync();
    }
    await transaction.CommitAsync();
}
