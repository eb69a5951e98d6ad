// An OIDC issuer (oauth2-mock-server) and jose, for tests/e2e/draco/draco_identity.py.
// It prints its URL. Then each line of input is [command, argument], and is answered by a line of JSON.
import { createPublicKey, verify } from 'node:crypto';
import { createInterface } from 'node:readline';
import { createRemoteJWKSet, jwtVerify } from 'jose';
import { OAuth2Server } from 'oauth2-mock-server';

const server = new OAuth2Server();
await server.issuer.keys.generate('RS256', { kid: 'RS256' });
await server.start(0, '127.0.0.1');
server.issuer.url = `http://127.0.0.1:${server.address().port}`;

const commands = {
  key: async ({ alg }) => (await server.issuer.keys.generate(alg, { kid: alg })).kid,
  token: ({ kid, claims }) => server.issuer.buildToken({
    kid, scopesOrTransform: (_, payload) => Object.assign(payload, claims),
  }),
  verifyToken: async ({ token, url }) => (await jwtVerify(token, createRemoteJWKSet(new URL(url)))).payload,
  verifyText: ({ key, text, signature }) =>
    verify('sha512', Buffer.from(text), createPublicKey({ key, format: 'jwk' }), Buffer.from(signature, 'base64')),
};

console.log(server.issuer.url);
for await (const line of createInterface({ input: process.stdin })) {
  const [command, argument] = JSON.parse(line);
  console.log(JSON.stringify(await commands[command](argument)));
}
process.exit(0);
