// Receives webhooks: verifies each by Standard Webhooks' own library, and applies each event once.
//
// DATABASE_URL, WEBHOOK_SECRETS (whsec_…, space-separated) and PORT configure it.
import http from "node:http";
import pg from "pg";
import { Webhook } from "standardwebhooks";

const secrets = process.env.WEBHOOK_SECRETS.split(" ").map((secret) => new Webhook(secret));
const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL });

// verified reports whether the request is recent and signed with one of our secrets.
function verified(headers, body) {
  for (const secret of secrets) {
    try {
      secret.verify(body, headers, { jsonParse: false });
      return true;
    } catch {
      // try the next secret
    }
  }
  return false;
}

// apply applies an event in the transaction that records its id, so both happen or neither.
// A replay applies it once more, and overwrites the earlier result.
async function apply(id, replay, payload) {
  if (payload.total === undefined) return; // another kind of event, such as a test event
  const db = await pool.connect();
  try {
    await db.query("BEGIN");
    const fresh = await db.query(
      "INSERT INTO webhooks_applied (id, replay) VALUES ($1, $2) ON CONFLICT DO NOTHING", [id, replay]);
    if (fresh.rowCount === 1) {
      await db.query(`INSERT INTO ledger (event_id, total) VALUES ($1, $2)
        ON CONFLICT (event_id) DO UPDATE SET total = excluded.total`, [id, payload.total]);
    }
    await db.query("COMMIT");
  } catch (error) {
    await db.query("ROLLBACK");
    throw error;
  } finally {
    db.release();
  }
}

http.createServer(async (request, response) => {
  const chunks = [];
  for await (const chunk of request) chunks.push(chunk);
  const body = Buffer.concat(chunks); // the raw bytes, before any parsing
  if (!verified(request.headers, body)) return response.writeHead(401).end();
  try {
    await apply(request.headers["webhook-id"], request.headers["cdc-relay-replay"] ?? "", JSON.parse(body));
    response.writeHead(204).end();
  } catch (error) {
    console.error(error);
    response.writeHead(500).end(); // the relay retries
  }
}).listen(Number(process.env.PORT), "127.0.0.1");
