<?php
// Receives webhooks: verifies each, and applies each event once.
//
// DATABASE_DSN (pgsql:host=…;dbname=…;user=…) and WEBHOOK_SECRETS (whsec_…, space-separated)
// configure it. To try it: php -S 127.0.0.1:8080 receiver.php

const TOLERANCE = 300; // seconds

// verified reports whether the request is recent and signed with one of our secrets.
function verified(string $id, string $timestamp, string $signatures, string $body): bool
{
    if (!ctype_digit($timestamp) || abs(time() - (int) $timestamp) > TOLERANCE) {
        return false;
    }
    foreach (explode(' ', getenv('WEBHOOK_SECRETS')) as $secret) {
        $key = base64_decode(preg_replace('/^whsec_/', '', $secret));
        $expected = 'v1,' . base64_encode(hash_hmac('sha256', "$id.$timestamp.$body", $key, true));
        foreach (explode(' ', $signatures) as $given) {
            if (hash_equals($expected, $given)) {
                return true;
            }
        }
    }
    return false;
}

// apply applies an event in the transaction that records its id, so both happen or neither.
// A replay applies it once more, and overwrites the earlier result.
function apply(string $id, string $replay, array $payload): void
{
    if (!isset($payload['total'])) {
        return; // another kind of event, such as a test event
    }
    $db = new PDO(getenv('DATABASE_DSN'), options: [PDO::ATTR_ERRMODE => PDO::ERRMODE_EXCEPTION]);
    $db->beginTransaction();
    $fresh = $db->prepare('INSERT INTO webhooks_applied (id, replay) VALUES (?, ?) ON CONFLICT DO NOTHING');
    $fresh->execute([$id, $replay]);
    if ($fresh->rowCount() === 1) {
        $db->prepare('INSERT INTO ledger (event_id, total) VALUES (?, ?)
            ON CONFLICT (event_id) DO UPDATE SET total = excluded.total')->execute([$id, $payload['total']]);
    }
    $db->commit();
}

$body = file_get_contents('php://input'); // the raw bytes, before any parsing
$id = $_SERVER['HTTP_WEBHOOK_ID'] ?? '';
if (!verified($id, $_SERVER['HTTP_WEBHOOK_TIMESTAMP'] ?? '', $_SERVER['HTTP_WEBHOOK_SIGNATURE'] ?? '', $body)) {
    http_response_code(401);
    return;
}
apply($id, $_SERVER['HTTP_CDC_RELAY_REPLAY'] ?? '', json_decode($body, true, flags: JSON_THROW_ON_ERROR));
http_response_code(204);
