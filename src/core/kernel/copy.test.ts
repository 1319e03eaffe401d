import { runInNewContext } from 'node:vm';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { canonicalJson } from './canonical.ts';
import { copyJson, JSON_DEPTH_MAX } from './copy.ts';
import { InvalidDataError, PayloadTooLargeError } from './errors.ts';
import { boundedKey } from './hash.ts';

const nested = (levels: number): unknown => (levels === 0 ? 1 : [nested(levels - 1)]);

function errorOf(value: unknown): unknown {
  try {
    return copyJson(value, 'the order');
  } catch (error) {
    return error;
  }
}

describe('copyJson', () => {
  it('returns the same value as a round trip through canonical JSON', () => {
    fc.assert(
      fc.property(fc.jsonValue({ stringUnit: 'binary' }), (value) => {
        expect(copyJson(value, 'it')).toEqual(JSON.parse(canonicalJson(value)));
      }),
      { seed: 1 },
    );
    expect(copyJson({ zero: -0, gone: undefined }, 'it')).toStrictEqual({ zero: 0 });
  });

  it('shares nothing with the value, and reads each property once', () => {
    let reads = 0;
    const value = {
      list: [{ n: 1 }],
      get counted() {
        return (reads += 1);
      },
    };
    const copy = copyJson(new Proxy(value, {}), 'it');
    value.list[0]!.n = 2;
    expect(copy).toEqual({ list: [{ n: 1 }], counted: 1 });
    expect(reads).toBe(1);
  });

  it('keeps __proto__ as a field, and accepts objects of another realm', () => {
    const copy = copyJson(JSON.parse('{"__proto__":{"admin":true}}'), 'it');
    expect(JSON.stringify(copy)).toBe('{"__proto__":{"admin":true}}');
    expect(Object.getPrototypeOf(copy)).toEqual(Object.prototype);
    expect(canonicalJson(copyJson(runInNewContext('({ a: [{}] })'), 'it'))).toBe('{"a":[{}]}');
  });

  const cycle: unknown[] = [];
  cycle.push(cycle);
  const revoked = Proxy.revocable({}, {});
  revoked.revoke();
  const throwing = Object.defineProperty({}, 'x', {
    enumerable: true,
    get: () => JSON.parse('') as unknown,
  });

  it.each([
    ['NaN', () => NaN, '', 'is NaN'],
    ['infinity', () => -Infinity, '', 'is -Infinity'],
    ['a BigInt', () => 1n, '', 'is a BigInt'],
    ['a Date', () => new Date(0), '', 'is an instance of Date; use toISOString()'],
    ['a Map', () => new Map(), '', 'is an instance of Map'],
    ['a function', () => parseInt, '', 'is a function'],
    ['undefined in an array', () => [undefined], '/0', 'is undefined'],
    ['a cycle', () => cycle, '/0', 'is a circular reference'],
    ['a getter that throws', () => throwing, '/x', 'cannot be read'],
    ['a revoked proxy', () => revoked.proxy, '', 'cannot be read'],
  ])('rejects %s with its path', (_, make, below, problem) => {
    const error = errorOf({ 'a/b': [0, make()] });
    expect(error).toBeInstanceOf(InvalidDataError);
    expect(error).toMatchObject({
      code: 'invalid-data',
      retryable: false,
      path: `/a~1b/1${below}`,
    });
    expect(String(error)).toContain(`the order is not JSON: /a~1b/1${below} ${problem}`);
  });

  it('rejects a value that is nested too deeply, or that repeated references expand beyond the size limit', () => {
    expect(errorOf(nested(JSON_DEPTH_MAX))).toEqual(nested(JSON_DEPTH_MAX));
    expect(String(errorOf(nested(JSON_DEPTH_MAX + 1)))).toContain('nested more than 256 levels');
    let doubled: unknown = 'x'.repeat(10_000);
    for (let n = 0; n < 100; n++) doubled = [doubled, doubled];
    expect(errorOf(doubled)).toBeInstanceOf(PayloadTooLargeError);
  });
});

it('boundedKey leaves short keys unchanged, and replaces overlong or malformed keys with distinct hashes', () => {
  for (const key of ['', 'order-1', '\0😀', 'x'.repeat(1024)]) expect(boundedKey(key)).toBe(key);
  const hashed = ['\ud800', '\ud801', 'x'.repeat(1025), 'x'.repeat(1026)].map(boundedKey);
  expect(new Set(hashed).size).toBe(4);
  for (const key of hashed) expect(key).toMatch(/^sha256:[0-9a-f]{64}$/);
});
