// An OpenID Connect provider for test_single_sign_on.py: node provider.js PORT REDIRECT_URI. It takes any password.

import Provider from "oidc-provider";

const [port, redirect] = process.argv.slice(2);
const policies = { ann: ["staff", "AdministratorAccess"], bob: "unknown, lab", eve: ["staff,AdministratorAccess"] };

new Provider(`http://localhost:${port}`, {
  clients: [
    { client_id: "stonecrop", client_secret: "a secret: +%", redirect_uris: [redirect] },
    { client_id: "public", token_endpoint_auth_method: "none", redirect_uris: [redirect] },
  ],
  pkce: { required: () => true },
  claims: { openid: ["sub"], profile: ["preferred_username", "policy"], email: ["email"] },
  conformIdTokenClaims: false,
  findAccount: (_, sub) => ({
    accountId: sub,
    claims: () => ({ sub, preferred_username: `<b>${sub}\u202e`, policy: policies[sub] }),
  }),
}).listen(port, "127.0.0.1");
