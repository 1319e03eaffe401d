import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import fc from 'fast-check';
import { beforeEach, describe, expect, it } from 'vitest';
import {
  acceptPayload,
  referencedBlob,
  loadPayload,
  readPayloadSync,
  storePayload,
} from '../../../../src/features/fleet/engine/storage/payloads.ts';
import {
  canonicalJson,
  type Json,
  PAYLOAD_BYTES_MAX,
  PayloadTooLargeError,
} from '../../../../src/core/kernel/index.ts';
import {
  BLOB_FIELD,
  carryingBlobs,
  defineContract,
  Type,
} from '../../../../src/core/protocol/index.ts';
import { ANY_SHAPE } from '../../../../src/core/protocol/transport/wire.ts';
import { Writer } from '../../../../src/core/protocol/transport/wire-lanes.ts';
import { blobPath, type Blobs, fileBlobs } from '../../../../src/runtime/embedded/blobs.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

const LARGE = 'x'.repeat(70_000);
const Page = defineContract('page', Type.Object({ site: Type.String(), text: Type.String() }), {
  orderingKey: 'site',
});

let directory: string;
let blobs: Blobs;
beforeEach(() => void (blobs = fileBlobs((directory = temporaryDirectory('payloads')))));
const files = () =>
  readdirSync(directory, { recursive: true, withFileTypes: true }).filter((entry) =>
    entry.isFile(),
  );

describe('a large payload that is stored in blobs', () => {
  it('leaves a reference that fits in a message, and loads as the original value', async () => {
    const deep = JSON.parse('['.repeat(200) + ']'.repeat(200)) as Json;
    const wide = Object.fromEntries(Array.from({ length: 1500 }, (_, n) => [`k${n}`, n]));
    const forged = { sha256: '0'.repeat(64), bytes: 1 };
    const key = fc.constantFrom('a', 'b', '', '__proto__', 'constructor', '\ud800', BLOB_FIELD);
    const { value: anyValue } = fc.letrec((tie) => ({
      value: fc.oneof(
        { maxDepth: 3 },
        fc.constantFrom<Json>(
          null,
          19.99,
          '\udc00\0',
          'y'.repeat(1500),
          LARGE,
          deep,
          wide,
          forged,
          {},
        ),
        fc.array(tie('value'), { maxLength: 2 }),
        fc.array(fc.tuple(key, tie('value')), { maxLength: 4 }).map(Object.fromEntries),
      ),
    }));
    await fc.assert(
      fc.asyncProperty(anyValue, async (given) => {
        const value = acceptPayload(given, 'it');
        const stored = await storePayload(blobs, value, 'it');
        expect(canonicalJson(stored).length).toBeLessThanOrEqual(
          referencedBlob(stored) === null ? 65_536 : 2_300,
        );
        expect(ANY_SHAPE.write({ wrapped: stored }, new Writer())).toBe(true);
        const reread = JSON.parse(canonicalJson(stored)) as Json;
        expect(canonicalJson(await loadPayload(blobs, reread, 'it')) === canonicalJson(value)).toBe(
          true,
        );
        expect(canonicalJson(readPayloadSync(directory, reread)) === canonicalJson(value)).toBe(
          true,
        );
      }),
      { seed: 1, numRuns: 120 },
    );
  });

  it('keeps small fields and keys inline, and stores the same large part once', async () => {
    const site = 's'.repeat(5000);
    const first = await storePayload(
      blobs,
      { site, order: { amount: 1, scan: LARGE } },
      'it',
      Page,
    );
    const second = await storePayload(
      blobs,
      { order: { scan: LARGE, amount: 2 }, site: 'b' },
      'it',
      Page,
    );
    expect(first).toMatchObject({ site, order: { amount: 1 } });
    expect(second).toMatchObject({ site: 'b', order: { amount: 2 } });
    expect(files()).toHaveLength(1);
    expect(Page.check(first)).toBe(false);
    expect(carryingBlobs(Page).check(first)).toBe(true);
    expect(carryingBlobs(Page).check({})).toBe(false);
    expect(carryingBlobs(Page).hash).toBe(Page.hash);
    await expect(storePayload(blobs, { site: LARGE }, 'the page', Page)).rejects.toThrow(
      'key of the page exceeds the limit',
    );
  });

  it('says that its blob is damaged or missing, and storing the value again repairs it', async () => {
    const stored = await storePayload(blobs, LARGE, 'it');
    const path = blobPath(directory, referencedBlob(stored)!.sha256);
    writeFileSync(path, `"${LARGE.toUpperCase()}"`);
    await expect(loadPayload(blobs, stored, 'the page')).rejects.toMatchObject({
      code: 'blob-damaged',
      retryable: false,
    });
    await storePayload(blobs, LARGE, 'it');
    expect(await loadPayload(blobs, stored, 'it')).toBe(LARGE);
    rmSync(path);
    await expect(loadPayload(blobs, stored, 'the page')).rejects.toThrow(
      `cannot read the page: blob ${path} is missing`,
    );
  });
});

it('a payload may have 16 MiB of JSON in UTF-8, and no byte more', () => {
  const largest = 'é'.repeat(PAYLOAD_BYTES_MAX / 2 - 1);
  expect(acceptPayload(largest, 'it') === largest).toBe(true);
  expect(() => acceptPayload(`${largest}x`, 'it')).toThrow(PayloadTooLargeError);
});
