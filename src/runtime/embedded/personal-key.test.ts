import { generateKeyPairSync } from 'node:crypto';
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { openOperator } from './halt/index.ts';
import { openPersonalKey } from './personal-key.ts';

const home = mkdtempSync(join(tmpdir(), 'skein-key-'));
afterAll(() => rmSync(home, { recursive: true }));

const { publicKey, privateKey } = generateKeyPairSync('ed25519');
const locked = join(home, 'locked.pem');
const text = privateKey.export({ type: 'pkcs8', format: 'pem', cipher: 'aes-256-cbc', passphrase: 'geese' });
writeFileSync(locked, text, { mode: 0o600 });

it('a key with a passphrase asks for it with every use, and is one person as operator and as reviewer', () => {
  let asked = 0;
  const ask = (): string => {
    asked += 1;
    return 'geese';
  };
  const hex = publicKey.export({ type: 'spki', format: 'der' }).subarray(-32).toString('hex');
  expect([openOperator(locked, ask).publicKey, openOperator(locked, ask).publicKey]).toEqual([hex, hex]);
  expect(asked).toBe(2);
  expect(() => openOperator(locked, () => 'ducks')).toThrow('cannot be decrypted with this passphrase');
  expect(() => openPersonalKey(locked, () => null)).toThrow('there is no terminal to ask for it');
});

it('a key without one that others can read is refused, and so is any other kind of key', () => {
  const open = join(home, 'open.pem');
  writeFileSync(open, privateKey.export({ type: 'pkcs8', format: 'pem' }));
  chmodSync(open, 0o644);
  expect(() => openPersonalKey(open)).toThrow('chmod 600');
  const other = join(home, 'other.pem');
  writeFileSync(other, generateKeyPairSync('x25519').privateKey.export({ type: 'pkcs8', format: 'pem' }), { mode: 0o600 });
  expect(() => openPersonalKey(other)).toThrow('is not an Ed25519 key');
});
