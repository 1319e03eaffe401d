/** `skein init` in a real repository, through the verb and the runtime that a person calls. */
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { Check } from 'typebox/value';
import { openFleet } from '../../../src/index.ts';
import { main, processSurface } from '../../../src/surfaces/cli/index.ts';
import { SCHEMAS, type Surface } from '../../../src/surfaces/shared/index.ts';
import { CALCULATOR, repository } from '../../features/run/repositories.ts';

async function skein(cwd: string, ...args: string[]): Promise<{ code: number; out: string; document: Record<string, unknown> }> {
  let out = '';
  const surface: Surface = {
    ...processSurface(openFleet),
    cwd,
    env: {},
    stdout: { write: (text) => void (out += text), isTTY: false, columns: 80, rows: 24, colors: 1 },
    stderr: { write: () => {}, isTTY: false, columns: 80, rows: 24, colors: 1 },
  };
  const code = await main(args, surface);
  return { code, out, document: (out.startsWith('{') ? JSON.parse(out) : {}) as Record<string, unknown> };
}

test('writes what was found, changes nothing in a run but the reproduction, never overwrites and says what would change', async () => {
  const top = repository('init', CALCULATOR);
  const path = join(top, 'skein.yaml');
  const before = (await skein(top, 'plan', '--reproduce')).document;

  const printed = await skein(top, 'init', '--print');
  expect([printed.code, existsSync(path)]).toEqual([0, false]);

  const written = await skein(join(top, 'test'), 'init');
  expect([written.code, Check(SCHEMAS['init.v1.json']!, written.document)]).toEqual([0, true]);
  expect(readFileSync(path, 'utf8')).toBe(printed.out);
  // The sources must not change: only a detected check follows a change's own scripts. A note says that the file is not committed.
  const saidAside = (plan: Record<string, unknown>): unknown => ({ ...plan, notes: [] });
  const after = (await skein(top, 'plan')).document;
  expect((after.commands as unknown[]).length).toBeGreaterThan(0);
  expect(saidAside(after)).toEqual(saidAside(before));

  expect((await skein(top, 'plan', '--check', 'true')).document.commands[0].source).toBe('--check');

  writeFileSync(path, 'limits: { minutes: 3 }\n');
  const refused = await skein(top, 'init');
  expect([refused.code, readFileSync(path, 'utf8')]).toEqual([2, 'limits: { minutes: 3 }\n']);
  expect(refused.document.details).toContain('- limits: { minutes: 3 }');
  expect(refused.document.details).toContain('+   attempts: 3 # failed attempts before a task is left open');
  rmSync(path);
});

test('outside git, doctor finds nothing missing and init writes a fleet', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-init-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const { code, document } = await skein(directory, 'doctor');
  expect([code, document.findings[0].next]).toEqual([0, expect.stringContaining('skein init --fleet')]);
  expect((await skein(directory, 'init')).document).toMatchObject({ path: join(directory, 'fleet.ts'), written: true });
});
