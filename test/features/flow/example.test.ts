/** The program of the reference, as it stands there, and the commands about what it left. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';

const TOP = join(import.meta.dirname, '../../..');

it('the flow of the reference says what it shows, and its dead letters are found by the command line', async ({ annotate }) => {
  await annotate('starts five real processes');
  const place = mkdtempSync(join(tmpdir(), 'skein-example-'));
  const node = (...args: string[]): string =>
    execFileSync(process.execPath, ['--conditions=skein-source', ...args], {
      cwd: place,
      encoding: 'utf8',
      stdio: ['ignore', 'pipe', 'pipe'],
    });
  const skein = (...args: string[]): string => node(join(TOP, 'src/surfaces/cli/bin.ts'), ...args);
  execFileSync('git', ['init', '-q'], { cwd: place });
  mkdirSync(join(place, 'node_modules'));
  symlinkSync(TOP, join(place, 'node_modules/skein'));
  const [, source = ''] = /```ts desk\.ts\n([^]*?)```/.exec(readFileSync(join(TOP, 'docs/guides/flows.md'), 'utf8')) ?? [];
  const broken = source.replace('say(Note, {', "if (up) throw new Error('no ink');\n      say(Note, {");
  expect(broken).not.toBe(source);
  writeFileSync(join(place, 'package.json'), '{"type":"module"}');
  writeFileSync(join(place, 'broken.ts'), broken);
  writeFileSync(join(place, 'desk.ts'), source);
  expect(node('broken.ts')).toBe('');
  const { letters } = JSON.parse(skein('dlq', '--run', 'host/flow/desk')) as {
    letters: { key: string; detail: string; triesTotal: number; bytes: string }[];
  };
  expect(letters).toMatchObject([{ detail: 'no ink', triesTotal: 3 }]);
  expect(JSON.parse(skein('dlq', 'retry', letters[0]!.key.slice(-6), '--run', 'host/flow/desk'))).toMatchObject({
    done: 'noted',
  });
  expect(node('desk.ts')).toBe("{ text: 'XAUUSD goes up' }\n"); // the letter; both bars were told before
  const { correlation } = JSON.parse(letters[0]!.bytes) as { correlation: string };
  const { steps } = JSON.parse(skein('explain', correlation)) as { steps: { what: string }[] };
  const decided = steps.flatMap(({ what }) => /agent (\w+).*(gave_up|said)/.exec(what)?.slice(1).join(' ') ?? []);
  expect(decided).toEqual(['watch said', 'write gave_up', 'write said']);
  expect(JSON.parse(skein('verify', 'host/flow/desk'))).toMatchObject({ findings: [] });
  rmSync(place, { recursive: true, force: true });
});
