// An OpenID provider (oidc-provider) on HTTPS, for tests/e2e/access/tokens.py:  provider.mjs CERTIFICATE KEY
// It prints its URL. Then each line of input is [command, argument], and is answered by a line of JSON.
// The client "shop" gets access tokens from /token. A resource api://NAME/ALG has the audience
// api://NAME and is signed with ALG.
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:https';
import { createInterface } from 'node:readline';
import { SignJWT, exportJWK, generateKeyPair, importJWK } from 'jose';
import Provider from 'oidc-provider';

console.info = console.warn = () => {}; // its advice for production

const server = createServer({ cert: readFileSync(process.argv[2]), key: readFileSync(process.argv[3]) });
await once(server.listen(0, '127.0.0.1'), 'listening');
const url = `https://localhost:${server.address().port}`;
let keys, provider;

async function rotate() {
  const kinds = ['RS256', 'ES256', 'ES384', 'ES512', 'EdDSA'];
  const pairs = await Promise.all(kinds.map(alg => generateKeyPair(alg, { extractable: true })));
  keys = await Promise.all(pairs.map(pair => exportJWK(pair.privateKey)));
  provider = new Provider(url, {
    jwks: { keys },
    clients: ['shop', 'api://draco'].map(id => ({
      client_id: id, client_secret: 'sesame', token_endpoint_auth_method: 'client_secret_post',
      grant_types: ['client_credentials'], response_types: [], redirect_uris: [],
    })),
    extraTokenClaims: ctx => JSON.parse(ctx.oidc.body.claims ?? '{}'),
    features: {
      clientCredentials: { enabled: true },
      devInteractions: { enabled: false },
      resourceIndicators: {
        enabled: true,
        getResourceServerInfo: (_, resource) => ({
          scope: 'manage speak other', accessTokenFormat: 'jwt', audience: resource.replace(/\/\w+$/, ''),
          jwt: { sign: { alg: resource.split('/').pop() } },
        }),
      },
    },
  });
  server.removeAllListeners('request').on('request', provider.callback());
  return true;
}

// What the provider signs for the client whose id is also Draco's audience.
async function forClient(use, claims) {
  const token = new provider.IdToken({ sub: 'ann' }, { client: await provider.Client.find('api://draco') });
  token.mask = { sub: null };
  Object.entries(claims).forEach(([name, value]) => token.set(name, value));
  return token.issue({ use });
}

const commands = {
  rotate,
  idToken: claims => forClient('idtoken', claims),
  logoutToken: claims => forClient('logout', {
    ...claims, events: { 'http://schemas.openid.net/event/backchannel-logout': {} },
  }),
  // For the tokens of other products.
  sign: async claims => new SignJWT(claims).setProtectedHeader({ alg: 'RS256', typ: 'JWT' })
    .setExpirationTime('10m').sign(await importJWK(keys[0], 'RS256')),
};

await rotate();
console.log(url);
for await (const line of createInterface({ input: process.stdin })) {
  const [command, argument] = JSON.parse(line);
  console.log(JSON.stringify(await commands[command](argument)));
}
process.exit(0);
