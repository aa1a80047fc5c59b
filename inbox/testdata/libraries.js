// Signs sample webhooks with the providers' own libraries: node libraries.js > libraries.json
//
// Needs the npm packages stripe, twilio, svix, @hubspot/api-client, @slack/bolt, @paddle/paddle-node-sdk and
// @sendgrid/eventwebhook. A library that can't sign verifies the sample instead. ECDSA is randomized, so SendGrid's
// sample differs from run to run.
const assert = require("node:assert");
const crypto = require("node:crypto");
const { Signature } = require("@hubspot/api-client");
const { Paddle } = require("@paddle/paddle-node-sdk");
const { EventWebhook } = require("@sendgrid/eventwebhook");
const { verifySlackRequest } = require("@slack/bolt");
const Stripe = require("stripe");
const { Webhook } = require("svix");
const twilio = require("twilio");

const NOW = 1700000000;
const AHEAD = NOW + 240;
const SECRET = "c2FtcGxlLXNlY3JldA==";
const HOST = "https://hooks.example.com";
const FORM = "application/x-www-form-urlencoded";

const vectors = [];
const add = (preset, name, body, headers, more) =>
  vectors.push({ preset, name, secret: SECRET, method: "POST", url: `${HOST}/webhooks/${preset}`, headers, body, ...more });
const mac = (secret, text, encoding) => crypto.createHmac("sha256", secret).update(text).digest(encoding);

function addStripe(name, timestamp, otherPairs = "") {
  const payload = '{"id":"evt_1"}';
  const header = Stripe.webhooks.generateTestHeaderString({ payload, secret: SECRET, timestamp }) + otherPairs;
  Stripe.webhooks.constructEvent(payload, header, SECRET, undefined, undefined, NOW * 1000);
  add("stripe", name, payload, { "Stripe-Signature": header });
}

function addSlack(name, timestamp) {
  const body = '{"event_id":"Ev1"}';
  const headers = {
    "x-slack-request-timestamp": `${timestamp}`,
    "x-slack-signature": "v0=" + mac(SECRET, `v0:${timestamp}:${body}`, "hex"),
  };
  verifySlackRequest({ signingSecret: SECRET, body, headers, nowMilliseconds: NOW * 1000 });
  add("slack", name, body, headers);
}

async function addPaddle(name, timestamp) {
  const body = '{"event_id":"evt_1"}';
  const header = `ts=${timestamp};h1=${mac(SECRET, `${timestamp}:${body}`, "hex")}`;
  assert(await new Paddle("key").webhooks.isSignatureValid(body, SECRET, header));
  add("paddle", name, body, { "Paddle-Signature": header });
}

function addHubSpot(name, seconds, called, signed = called) {
  const base = HOST + "/webhooks/hubspot", requestBody = '[{"eventId":1}]', timestamp = seconds * 1000;
  const signature = Signature.getSignature("POST", "v3", { url: base + signed, requestBody, timestamp, clientSecret: SECRET });
  add("hubspot", name, requestBody, { "X-HubSpot-Signature-v3": signature, "X-HubSpot-Request-Timestamp": `${timestamp}` },
    { url: base + called });
}

function addTwilio(name, url, signedURL, { body = "Digits=1&To=%2B2", algorithm, type = FORM } = {}) {
  const fields = url.includes("bodySHA256") ? {} : require("node:querystring").parse(body);
  const signature = twilio.getExpectedTwilioSignature(SECRET, signedURL, fields, algorithm);
  assert(twilio.validateRequest(SECRET, signature, url, fields, algorithm));
  const headers = { "Content-Type": type, "X-Twilio-Signature": signature };
  if (algorithm) headers["X-Twilio-Webhooks-Signature-Settings"] = `key=webhooks_sharedkey_k,algorithm=${algorithm}`;
  add("twilio", name, body, headers, { url });
}

function addSvix(name, prefix) {
  const body = '{"type":"user.created"}', webhook = new Webhook(SECRET);
  const headers = {
    [`${prefix}-id`]: "msg_1",
    [`${prefix}-timestamp`]: `${NOW}`,
    [`${prefix}-signature`]: webhook.sign("msg_1", new Date(NOW * 1000), body),
  };
  webhook.verify(body, headers);
  add("standard", name, body, headers);
}

function addSendGrid(name) {
  const { publicKey, privateKey } = crypto.generateKeyPairSync("ec", { namedCurve: "P-256" });
  const secret = publicKey.export({ type: "spki", format: "pem" }), body = '[{"sg_event_id":"1"}]\r\n';
  const signature = crypto.sign("sha256", Buffer.from(NOW + body), privateKey).toString("base64");
  const library = new EventWebhook();
  assert(library.verifySignature(library.convertPublicKeyToECDSA(secret), body, signature, `${NOW}`));
  add("sendgrid", name, body, {
    "X-Twilio-Email-Event-Webhook-Signature": signature,
    "X-Twilio-Email-Event-Webhook-Timestamp": `${NOW}`,
  }, { secret });
}

// WooCommerce has no library. Its WC_Webhook::generate_signature decodes the secret's HTML entities.
function addWooCommerce(name, secret, key) {
  const body = '{"id":7}';
  add("woocommerce", name, body, { "X-WC-Webhook-Signature": mac(key, body, "base64") }, { secret });
}

async function main() {
  require("node:test").mock.timers.enable({ apis: ["Date"], now: NOW * 1000 });
  addStripe("a clock that is ahead", AHEAD);
  addStripe("pairs that describe the destination", NOW, ",v0=00, destination=we_1, payload=0a1b2c3d");
  addSlack("a clock that is ahead", AHEAD);
  await addPaddle("a clock that is ahead", AHEAD);
  addHubSpot("a clock that is ahead", AHEAD, "");
  addHubSpot("a URL that is signed as it is called", NOW, "?to=a%40b");
  addHubSpot("a URL that is signed decoded", NOW, "?to=%3A%2F%3F%40%21%24%27%28%29%2a%2C%3B%20%26", "?to=:/?@!$'()*,;%20%26");

  const path = "/webhooks/twilio", url = HOST + path, json = '{"Digits":1}';
  const digest = "?bodySHA256=" + twilio.getExpectedBodyHash(json);
  addTwilio("the default port is signed", url, `${HOST}:443${path}`);
  addTwilio("the default port of http is signed", `http://[::1]${path}`, `http://[::1]:80${path}`);
  addTwilio("the port is not signed", `${HOST}:8443${path}`, url);
  addTwilio("JSON, and the default port is signed", url + digest, `${HOST}:443${path}${digest}`,
    { body: json, type: "application/json" });
  addTwilio("a quote is signed encoded", `${url}?name=O'Hara+Jr`, `${url}?name=O%27Hara+Jr`);
  addTwilio("the query is signed encoded anew", `${url}?b=x+y:%27&a&b=%7e`, `${url}?b=x%20y%3A'&b=~&a=`);
  addTwilio("a shared key with SHA-256", url, url, { algorithm: "HMAC_SHA256" });
  addTwilio("a shared key with SHA-1", url, url, { algorithm: "HMAC_SHA1" });
  addTwilio("repeated fields", url, url, { body: "Digits=1&To=b&To=a&To=b" });
  addTwilio("a semicolon in a field", url, url, { body: "Digits=1&Body=a;b" });
  addTwilio("a media type with capitals", url, url, { type: "Application/X-WWW-Form-Urlencoded; charset=UTF-8" });

  addSvix("a secret without its prefix", "webhook");
  addSvix("a secret without its prefix, and the headers of Svix", "svix");
  addSendGrid("a key in PEM");
  addWooCommerce("a secret with HTML entities", "a&amp;lt;&lt;&#039;&quot;&copy;z", `a&lt;<'"&copy;z`);
  console.log(JSON.stringify(vectors, null, 1));
}

main();
