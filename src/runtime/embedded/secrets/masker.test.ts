import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { direct } from '../exec.ts';
import { maskedExec } from './masked-io.ts';
import { Masker } from './masker.ts';

const VALUE = 'dummy/"välue"+0000 1111';
const masker = new Masker([{ name: 'KEY', value: VALUE }]);

it('masks a secret as it is, in JSON, in a URL and in base64 at any offset', () => {
  expect(masker.text(`a ${VALUE} b`)).toBe('a *** b');
  expect(JSON.parse(JSON.parse(masker.text(JSON.stringify(JSON.stringify(VALUE)))))).toBe('***');
  expect(
    masker.text(`?k=${encodeURIComponent(VALUE)}&${new URLSearchParams({ k: VALUE }).toString()}`),
  ).toBe('?k=***&k=***');
  for (const user of ['', 'a', 'ab']) {
    expect(masker.text(Buffer.from(user + VALUE).toString('base64'))).toMatch(
      /^.{0,3}\*\*\*.{0,4}$/,
    );
  }
});

it('masks a secret in binary data without changing the bytes around it', () => {
  const bytes = Buffer.concat([
    Buffer.from([0xff, 0, 0xc3]),
    Buffer.from(VALUE),
    Buffer.from([0x80]),
  ]);
  expect([...masker.bytes(bytes)]).toEqual([0xff, 0, 0xc3, 42, 42, 42, 0x80]);
});

it('masks a value that is longer than a regular expression can be', () => {
  const value = Array.from({ length: 7_500 }, (_, i) => i).join('-');
  expect(new Masker([{ name: 'KEY', value }]).text(`<${value}>`)).toMatch(/^<\*+>$/);
});

it('masks a stream the same wherever its chunks end', () => {
  const text = fc
    .array(fc.constantFrom(VALUE, 'dummy/', 'd', '\n', 'ä'), { maxLength: 12 })
    .map((all) => `${all.join('')}.`);
  fc.assert(
    fc.property(text, fc.integer({ min: 1, max: 40 }), (whole, size) => {
      const bytes = Buffer.from(whole);
      const seen: Buffer[] = [];
      const stream = masker.stream((chunk) => seen.push(chunk));
      for (let at = 0; at < bytes.length; at += size) stream.push(bytes.subarray(at, at + size));
      // Nothing is held back after text that cannot begin a secret, or a line-based protocol would
      // stall.
      expect(Buffer.concat(seen).toString()).toBe(whole.replaceAll(VALUE, '***'));
    }),
    { seed: 1 },
  );
});

it('masks both streams of a program, and what is left of a secret where its output was cut', async () => {
  const live = { stdout: '', stderr: '' };
  const script = 'printf "123456%s and more, %s654321" "$KEY" "$KEY"; printf "%s" "$KEY" >&2';
  const { stdout, stderr } = await maskedExec(direct, masker)(['/bin/sh', '-c', script], {
    cwd: '/',
    env: { KEY: VALUE },
    timeoutMs: 60_000,
    keepBytes: 32,
    outputBytesMax: 1_000,
    onStdout: (chunk) => (live.stdout += chunk.toString()),
    onStderr: (chunk) => (live.stderr += chunk.toString()),
  });
  expect(stdout.toString()).toBe('123456******654321');
  expect(stderr.toString()).toBe('***');
  expect(live).toEqual({ stdout: '123456*** and more, ***654321', stderr: '***' });
});
