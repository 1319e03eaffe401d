import { chmodSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { temporaryDirectory } from '../../../test/support/temporary.ts';
import { hex } from '../../core/kernel/index.ts';
import { KeysError } from '../../core/ports/index.ts';
import { KeyRing } from '../../core/protocol/index.ts';
import { openCrypto } from './crypto/index.ts';
import { openKeys } from './keys.ts';

const { crypto } = await openCrypto();
const HOST = 'host:test/aaaaaaaaaaaa';

function directory(): string {
  return join(temporaryDirectory('seed'), 'host');
}
const open = (at: string): string =>
  hex(
    openKeys({ directory: at, host: HOST, ring: new KeyRing([], crypto), crypto }).signer(HOST, 0)
      .id,
  );

function errorOf(at: string): KeysError {
  try {
    open(at);
  } catch (error) {
    expect(error).toBeInstanceOf(KeysError);
    return error as KeysError;
  }
  throw new Error('it opened');
}

describe("the secret seed of a host's keys", () => {
  it('is generated once and written atomically to an owner-only file', () => {
    const at = directory();
    const id = open(at);
    const before = readFileSync(join(at, 'identity.seed'));
    expect(open(at)).toBe(id);
    expect(readFileSync(join(at, 'identity.seed'))).toEqual(before);
    expect(readdirSync(at)).toEqual(['identity.seed']);
    expect(statSync(at).mode & 0o777).toBe(0o700);
    expect(statSync(join(at, 'identity.seed')).mode & 0o777).toBe(0o600);
    expect(open(directory())).not.toBe(id);
  });

  it('is refused with a remedy if other users can read it', () => {
    const at = directory();
    open(at);
    chmodSync(join(at, 'identity.seed'), 0o640);
    expect(errorOf(at)).toMatchObject({ code: 'exposed', retryable: false });
    expect(errorOf(at).message).toContain('chmod 600');
  });

  it('is not replaced by a new identity if its file is corrupt', () => {
    const at = directory();
    open(at);
    const path = join(at, 'identity.seed');
    const good = readFileSync(path);
    for (let byte = 0; byte < good.length; byte++) {
      const bad = Buffer.from(good);
      bad[byte]! ^= 1 << (byte & 7);
      writeFileSync(path, bad);
      expect(errorOf(at).code).toBe('damaged');
    }
    for (const bad of [
      good.subarray(0, 43),
      Buffer.concat([good, Buffer.of(0)]),
      Buffer.alloc(0),
    ]) {
      writeFileSync(path, bad);
      expect(errorOf(at).code).toBe('damaged');
      expect(errorOf(at).message).not.toContain(good.subarray(4, 36).toString('hex'));
    }
    writeFileSync(path, good);
    expect(open(at)).toHaveLength(32);
  });

  it('causes a clear error if it cannot be written', () => {
    const at = directory();
    writeFileSync(at, 'a file where the directory should be');
    expect(errorOf(at).code).toBe('unavailable');
  });
});
