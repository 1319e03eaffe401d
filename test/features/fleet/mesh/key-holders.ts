// A client that signs by hand, as the reference describes it.
import { createPrivateKey, createPublicKey, hash, randomBytes, sign } from 'node:crypto';
import { expect } from 'vitest';
import { lineClient, PATIENT, Vote } from './meshes.ts';

export function newKey(seed = randomBytes(32)) {
  const der = Buffer.concat([Buffer.from('302e020100300506032b657004220420', 'hex'), seed]);
  const privateKey = createPrivateKey({ key: der, format: 'der', type: 'pkcs8' });
  const key = createPublicKey(privateKey)
    .export({ format: 'der', type: 'spki' })
    .subarray(-32)
    .toString('base64');
  return {
    key,
    sign(statement) {
      const text = JSON.stringify(statement);
      return {
        key,
        text,
        signature: sign(
          null,
          Buffer.from(`skein member statement 1\n${text}`),
          privateKey,
        ).toString('base64'),
      };
    },
  };
}

export function signedAnswer(
  key,
  { fleet, id, contract, salt, digest, calls: [{ call, member }] },
  value,
  changes = {},
) {
  const json = JSON.stringify(value);
  const answers = [[call, member, hash('sha256', salt + json)]];
  return {
    type: 'signed',
    ...key.sign({ type: 'answers', fleet, id, contract, salt, digest, answers, ...changes }),
    values: [json],
  };
}

/** Connects to the local socket, presents the key and asks to join. */
export async function joinWithKey(app, key, member: string, more = {}) {
  const client = lineClient(app);
  client.send({ type: 'identify' });
  const { fleet, nonce } = await client.next('challenge');
  client.send({ type: 'key', ...key.sign({ type: 'possession', fleet, nonce }), ...more });
  client.send({ type: 'join', members: [member], offers: [Vote.type], results: [Vote.resultHash] });
  return client;
}

export async function keyHolder(app, key, member: string, more = {}) {
  const client = await joinWithKey(app, key, member, more);
  await client.next('identified');
  await client.next('joined');
  return client;
}

export const memberNamed = async ({ mesh }, name: string) =>
  (await mesh.members()).find((one) => one.name === name);

export async function disconnect(app, client, name: string) {
  client.socket.destroy();
  await expect.poll(() => memberNamed(app, name), PATIENT).toBeUndefined();
}
