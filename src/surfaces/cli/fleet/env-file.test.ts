import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { temporaryDirectory } from '../../../../test/support/temporary.ts';
import { applyEnvFiles } from './env-file.ts';

function load(text) {
  const directory = temporaryDirectory('env');
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  onTestFinished(() => {
    warn.mockRestore();
    rmSync(join(directory, '.env'));
    applyEnvFiles([], directory);
  });
  writeFileSync(join(directory, '.env'), text);
  expect(applyEnvFiles([], directory).ok).toBe(true);
  return warn.mock.calls.map(([message]) => String(message).replace(directory, ''));
}

it('warns of the first 20 invalid lines of a .env file by number, counts the rest, and still loads later variables', () => {
  const warnings = load(
    `ENV_TEST_FIRST="a\nb"\n${'not valid\n'.repeat(200_000)}ENV_TEST_LAST=z # note\r\n`,
  );
  expect(warnings[0]).toBe('line 3 of /.env is ignored: it is not NAME=VALUE');
  expect(warnings.length).toBe(21);
  expect(warnings.at(-1)).toContain('199980 more problems');
  expect(process.env.ENV_TEST_FIRST).toBe('a\nb');
  expect(process.env.ENV_TEST_LAST).toBe('z');
});

it('keeps a long run of spaces inside a value, and drops those around it', () => {
  const spaces = ' '.repeat(200_000);
  expect(load(`${spaces}ENV_TEST_WIDE${spaces}=${spaces}a${spaces}b${spaces}\r\n`)).toEqual([]);
  expect(process.env.ENV_TEST_WIDE).toBe(`a${spaces}b`);
});

it('refuses a .env file that is not UTF-8, and loads none of it', () => {
  const directory = temporaryDirectory('env');
  writeFileSync(join(directory, '.env'), 'ENV_TEST_PLAIN=a\nENV_TEST_PASSWORD=größe\n', 'latin1');
  expect(applyEnvFiles([], directory).problem.what).toBe(
    `line 2 of ${join(directory, '.env')} is not valid UTF-8`,
  );
  expect(process.env.ENV_TEST_PLAIN).toBeUndefined();
});
