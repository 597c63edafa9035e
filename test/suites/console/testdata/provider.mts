// An OpenID Connect provider for the test of single sign-on. All of the protocol is that of the package oidc-provider.
// Only the pages are ours, because those of the package load a font from the internet.
//
// Arguments: the port, the files of the certificate and the key, the client's secret, and its redirect URI.
import { generateKeyPairSync, randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import type { IncomingMessage, ServerResponse } from "node:http";
import { createServer } from "node:https";
import { text } from "node:stream/consumers";
import Provider from "oidc-provider";

const [port = "", cert = "", key = "", secret = "", redirect = ""] = process.argv.slice(2);
const groups: Record<string, string[]> = { anna: ["shop", "staff"], bert: ["payroll", "staff"] };

const provider = new Provider(`https://127.0.0.1:${port}`, {
  clients: [{ client_id: "chronik", client_secret: secret, redirect_uris: [redirect] }],
  claims: { openid: ["sub"], profile: ["preferred_username"], groups: ["groups"] },
  conformIdTokenClaims: false, // as in Keycloak and Dex, the ID token has the claims of all scopes
  cookies: { keys: [randomUUID()] },
  features: { devInteractions: { enabled: false } },
  findAccount: (_, id) => ({ accountId: id, claims: () => ({ sub: id, preferred_username: id, groups: groups[id] }) }),
  jwks: { keys: [generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" })] },
  pkce: { required: () => true },
  renderError: (ctx, out) => void (ctx.body = `${out.error}: ${out.error_description}`),
});

const form = `<!doctype html><title>Provider</title><h1>Who are you?</h1><form method="post">
<label>Name<input name="name"></label><button>Continue</button><button name="cancel" value="yes">Cancel</button></form>`;

async function interact(request: IncomingMessage, response: ServerResponse): Promise<void> {
  if (request.method === "GET") return void response.setHeader("Content-Type", "text/html").end(form);
  const fields = new URLSearchParams(await text(request));
  if (fields.has("cancel")) {
    return provider.interactionFinished(request, response, { error: "access_denied", error_description: "the user has cancelled" });
  }
  const accountId = fields.get("name") ?? "";
  const grant = new provider.Grant({ accountId, clientId: "chronik" });
  grant.addOIDCScope("openid profile groups");
  return provider.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await grant.save() } });
}

const protocol = provider.callback();
createServer({ cert: readFileSync(cert), key: readFileSync(key) }, (request, response) =>
  request.url?.startsWith("/interaction/") ? interact(request, response) : protocol(request, response),
).listen(Number(port), "127.0.0.1");
