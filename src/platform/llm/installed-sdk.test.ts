import { expect, onTestFinished, test, vi } from 'vitest';
import { installedSdk } from './installed-sdk.ts';

test('an SDK is refused if it is missing or of an earlier release line, and a later one gives one warning', () => {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  expect(installedSdk('no-such-sdk', '1', 'skein/x')).toThrow('npm install no-such-sdk@1');
  expect(installedSdk('yaml', '99', 'skein/x')).toThrow(
    /skein\/x needs yaml 99, and found 2\.\d+\.\d+: npm install yaml@99/,
  );
  expect(installedSdk('commonmark', '0.99', 'skein/x')).toThrow('needs commonmark 0.99');
  expect(installedSdk('yaml', '2', 'skein/x')().parse('a: 1')).toEqual({ a: 1 });
  expect(warn.mock.calls).toEqual([]);
  const newer = installedSdk('yaml', '1', 'skein/x');
  expect(newer() === newer()).toBe(true);
  expect(warn.mock.calls.map(([text]) => text)).toEqual([
    expect.stringContaining('tested with yaml 1'),
  ]);
});
