// Webhook handlers that verify with the SDKs of Stripe, GitHub, Shopify and Slack. They know nothing of the inbox.
// PORT and the variables …_SECRET configure them. Each prints a line for an event that its SDK has accepted.
import { createServer } from "node:http";
import { buffer, text } from "node:stream/consumers";
import { Webhooks, createNodeMiddleware } from "@octokit/webhooks";
import "@shopify/shopify-api/adapters/node";
import { ApiVersion, LogSeverity, shopifyApi } from "@shopify/shopify-api";
import bolt from "@slack/bolt";
import Stripe from "stripe";

const { env } = process;

async function stripe(request, response) {
  const signature = request.headers["stripe-signature"];
  const event = Stripe.webhooks.constructEvent(await buffer(request), signature, env.STRIPE_SECRET);
  console.log("stripe", event.type, request.url);
  response.end();
}

const github = new Webhooks({ secret: env.GITHUB_SECRET });
github.on("issues.opened", ({ id, payload }) => console.log("github", id, payload.issue.title));

const { webhooks } = shopifyApi({
  apiKey: "sample", apiSecretKey: env.SHOPIFY_SECRET, apiVersion: ApiVersion.January26, hostName: "localhost",
  logger: { level: LogSeverity.Error },
});
async function shopify(rawRequest, rawResponse) {
  const result = await webhooks.validate({ rawBody: await text(rawRequest), rawRequest, rawResponse });
  if (!result.valid) throw new Error(result.reason);
  console.log("shopify", result.topic, result.domain);
  rawResponse.end();
}

const receiver = new bolt.HTTPReceiver({ signingSecret: env.SLACK_SECRET, endpoints: "/slack" });
const slack = new bolt.App({ receiver, authorize: async () => ({ botId: "B1" }) }); // It never calls Slack's API.
slack.event("app_mention", async ({ event }) => console.log("slack", event.text));
slack.command("/deploy", async ({ command, ack }) => {
  console.log("slack", command.command, command.text);
  await ack();
});
slack.action("approve", async ({ action, ack }) => {
  console.log("slack", action.action_id);
  await ack();
});

const routes = {
  "/stripe": stripe,
  "/github": createNodeMiddleware(github, { path: "/github" }),
  "/shopify": shopify,
  "/slack": receiver.requestListener,
};
createServer(async (request, response) => {
  try {
    await routes[request.url.split("?")[0]](request, response);
  } catch (error) {
    response.writeHead(400).end(error.message);
  }
}).listen(env.PORT, "127.0.0.1", () => console.log("listening"));
