import { generateKeyPairSync } from 'node:crypto';
import { chmodSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { temporaryDirectory } from '../../../test/support/temporary.ts';
import { openOperator } from './halt/index.ts';
import { openPersonalKey } from './personal-key.ts';
import { readPublicKey, readReviewerKey, verifyReview } from './policy/files.ts';

const home = temporaryDirectory('key');

const { publicKey, privateKey } = generateKeyPairSync('ed25519');
const locked = join(home, 'locked.pem');
const text = privateKey.export({
  type: 'pkcs8',
  format: 'pem',
  cipher: 'aes-256-cbc',
  passphrase: 'geese',
});
writeFileSync(locked, text, { mode: 0o600 });

it('an encrypted key asks for its passphrase on every use, and has one identity as operator and reviewer', () => {
  let asked = 0;
  const ask = (): string => {
    asked += 1;
    return 'geese';
  };
  const hex = publicKey.export({ type: 'spki', format: 'der' }).subarray(-32).toString('hex');
  expect(openOperator(locked, ask).publicKey).toEqual(hex);
  expect(openOperator(locked, ask).publicKey).toEqual(hex);
  expect(asked).toBe(2);
  expect(() => openOperator(locked, () => 'ducks')).toThrow(
    'cannot be decrypted with this passphrase',
  );
  expect(() => openPersonalKey(locked, () => null)).toThrow('there is no terminal to ask for it');
});

it("an operator's generated key can sign reviews, and an invalid key file is named in the error", () => {
  const path = join(home, 'generated.key');
  expect(readReviewerKey(path)).toEqual(expect.stringContaining('cannot be read'));
  expect(existsSync(path)).toBe(false);
  const operator = openOperator(path);
  const reviewer = readReviewerKey(path);
  expect(reviewer.publicKey).toEqual(operator.publicKey);
  expect(readPublicKey(path)).toEqual(operator.publicKey);
  const signed = Buffer.from('policy');
  expect(
    verifyReview(
      Buffer.from(operator.publicKey, 'hex'),
      signed,
      Buffer.from(reviewer.sign(signed), 'hex'),
    ),
  ).toBe(true);

  writeFileSync(path, readFileSync(path).subarray(0, 40));
  expect(readReviewerKey(path)).toContain('is corrupt');
  writeFileSync(path, 'notes');
  expect(readReviewerKey(path)).toBe(
    `${path} is not a private key: create one with skein operators key FILE`,
  );
  writeFileSync(
    path,
    `Bag Attributes\n${String(privateKey.export({ type: 'pkcs8', format: 'pem' }))}`,
  );
  expect(openPersonalKey(path).equals(privateKey)).toBe(true);
});

it('rejects an unencrypted key that others can read, and unsupported key types', () => {
  const open = join(home, 'open.pem');
  writeFileSync(open, privateKey.export({ type: 'pkcs8', format: 'pem' }));
  chmodSync(open, 0o644);
  expect(() => openPersonalKey(open)).toThrow('chmod 600');
  const other = join(home, 'other.pem');
  writeFileSync(
    other,
    generateKeyPairSync('x25519').privateKey.export({ type: 'pkcs8', format: 'pem' }),
    { mode: 0o600 },
  );
  expect(() => openPersonalKey(other)).toThrow('is not an Ed25519 key');
});
