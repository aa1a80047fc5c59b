# Receives webhooks: verifies each, and applies each event once.
#
# DATABASE_URL, WEBHOOK_SECRETS (whsec_..., space-separated) and PORT configure it.
require "base64"
require "json"
require "openssl"
require "pg"
require "webrick"

SECRETS = ENV.fetch("WEBHOOK_SECRETS").split.map { |secret| Base64.decode64(secret.delete_prefix("whsec_")) }
TOLERANCE = 300 # seconds

# Reports whether the request is recent and signed with one of our secrets.
def verified?(id, timestamp, signatures, body)
  return false unless timestamp.match?(/\A\d+\z/) && (Time.now.to_i - timestamp.to_i).abs <= TOLERANCE

  SECRETS.any? do |key|
    expected = "v1," + Base64.strict_encode64(OpenSSL::HMAC.digest("SHA256", key, "#{id}.#{timestamp}.#{body}"))
    signatures.split.any? { |given| OpenSSL.secure_compare(expected, given) }
  end
end

# Applies an event in the transaction that records its id, so both happen or neither.
# A replay applies it once more, and overwrites the earlier result.
def apply(id, replay, payload)
  return unless payload.key?("total") # another kind of event, such as a test event

  db = PG.connect(ENV.fetch("DATABASE_URL"))
  db.transaction do
    fresh = db.exec_params(
      "INSERT INTO webhooks_applied (id, replay) VALUES ($1, $2) ON CONFLICT DO NOTHING", [id, replay]
    )
    if fresh.cmd_tuples == 1
      db.exec_params("INSERT INTO ledger (event_id, total) VALUES ($1, $2)
        ON CONFLICT (event_id) DO UPDATE SET total = excluded.total", [id, payload["total"]])
    end
  end
ensure
  db&.close
end

server = WEBrick::HTTPServer.new(BindAddress: "127.0.0.1", Port: ENV.fetch("PORT").to_i, AccessLog: [], Logger: WEBrick::Log.new(File::NULL))
server.mount_proc("/") do |request, response|
  body = request.body.to_s # the raw bytes, before any parsing
  id = request["webhook-id"].to_s
  if verified?(id, request["webhook-timestamp"].to_s, request["webhook-signature"].to_s, body)
    apply(id, request["cdc-relay-replay"].to_s, JSON.parse(body))
    response.status = 204
  else
    response.status = 401
  end
end
trap("TERM") { server.shutdown }
server.start
