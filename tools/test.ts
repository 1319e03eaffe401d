/**
 * `npm test [filter...]`: unit tests, properties and quick system tests. A filter also selects from the slow system tests.
 * `npm run test:chaos -- short [filter...]`: all other tests, with few fixed seeds, as CI runs them.
 * `npm run test:chaos [-- filter...]`: the same with soaks and many fresh seeds.
 * The summary at the end comes from closing-line.ts; if vitest dies before it, this script names what had failed or was running.
 */
import { spawn } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

/** Read by the seeded tests; set them to go on for longer. */
const SOAK = { SKEIN_SOAK: '1', SKEIN_SEEDS: '1000' };

const [first, ...rest] = process.argv.slice(2);
const chaos = first === 'chaos';
const short = chaos && rest[0] === 'short';
const filters = chaos ? rest.slice(short ? 1 : 0) : process.argv.slice(2);
const isFiltered = filters.some((each) => !each.startsWith('-'));
const projects = chaos ? ['slow', 'chaos'] : ['unit', 'system', ...(isFiltered ? ['slow'] : [])];
const options = [...projects.flatMap((name) => ['--project', name]), ...(short ? ['--maxWorkers=3'] : [])];

const scratch = mkdtempSync(join(tmpdir(), 'skein-test-run-'));
const unfinished = join(scratch, 'unfinished');
const vitest = fileURLToPath(new URL('../node_modules/vitest/vitest.mjs', import.meta.url));
const child = spawn(process.execPath, [vitest, 'run', ...options, ...filters], {
  stdio: 'inherit',
  env: { ...(chaos && !short ? SOAK : {}), ...process.env, SKEIN_TEST_UNFINISHED: unfinished },
});
// Ctrl-C reaches the whole process group; vitest ends its workers, and this process ends with it.
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => child.kill(signal));
child.once('close', (code, signal) => {
  process.exitCode = signal === null ? (code ?? 1) : 1;
  if (existsSync(unfinished)) {
    process.stdout.write(`\nvitest ended early (${signal ?? `exit ${code}`})\n${readFileSync(unfinished, 'utf8')}`);
    process.exitCode ||= 1;
  }
  rmSync(scratch, { recursive: true, force: true });
});
