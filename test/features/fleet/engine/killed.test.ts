/** Real processes that die by `kill -9` while a flow works. */
import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { temporaryDirectory } from '../../../support/temporary.ts';

const COUNT = 40;

/**
 * Runs the shop until so many messages went outside, or to its end; answers what it printed last.
 */
function shop(home: string, dots: number): Promise<string> {
  const program = join(import.meta.dirname, 'shop.ts');
  const child = spawn(process.execPath, [program, home, String(COUNT)], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  let text = '';
  child.stdout.on('data', (bytes: Buffer) => {
    text += bytes.toString();
    if (text.length >= dots) child.kill('SIGKILL');
  });
  return new Promise((resolve) =>
    child.on('close', () => resolve(text.trim().split('\n').at(-1)!)),
  );
}

it('a repeatedly killed flow with a broken canary handles each message once and in order', async ({
  annotate,
}) => {
  await annotate('starts four real processes, and kills three');
  const home = temporaryDirectory('shop');
  for (const dots of [1, 17, 23]) await shop(home, dots);
  const { said, letters, agents } = JSON.parse(await shop(home, Infinity)) as {
    said: { item: string; n: number; sum: number }[];
    letters: unknown[];
    agents: { release: { state: string; next: { tried: number } } | null }[];
  };
  expect(agents[1]!.release).toMatchObject({ state: 'rolled-back' });
  expect(letters).toEqual([]);
  for (const item of ['i0', 'i1', 'i2', 'i3']) {
    const asked = Array.from({ length: COUNT }, (_, n) => n).filter((n) => `i${n % 4}` === item);
    const sums: number[] = [];
    for (const n of asked.flatMap((each) => [each, each])) sums.push((sums.at(-1) ?? 0) + n);
    expect(said.filter((one) => one.item === item).map(({ sum }) => sum)).toEqual(sums);
  }
  // Whoever was asked outside could tell: one message, one key, however often it was tried.
  const keys = readFileSync(join(home, 'asked.log'), 'utf8').trim().split('\n');
  expect(keys.length).toBeGreaterThan(COUNT);
  expect(new Set(keys).size).toBe(COUNT);
});
