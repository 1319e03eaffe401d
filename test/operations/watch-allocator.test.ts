import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';

const SCRIPT = `import { restartWithSmallAllocator } from '${new URL('../../src/surfaces/cli/allocator.ts', import.meta.url).href}';
restartWithSmallAllocator();
console.log(JSON.stringify([process.execArgv[0], process.env.GLIBC_TUNABLES, process.argv.slice(1)]));`;
const run = (env, word = 'a b') =>
  JSON.parse(
    execFileSync(process.execPath, ['--input-type=module', '-e', SCRIPT, word], {
      env,
      encoding: 'utf8',
    }),
  );

it('skein watch re-executes itself once on Linux with memory settings, keeping its arguments and passing no setting to children', () => {
  expect(run({})).toEqual([
    process.platform === 'linux' ? '--max-semi-space-size=4' : '--input-type=module',
    null,
    ['a b'],
  ]);
});

it("skein watch keeps the user's memory allocator settings and open file descriptors", () => {
  expect(run({ GLIBC_TUNABLES: 'glibc.malloc.arena_max=9' })).toEqual([
    '--input-type=module',
    'glibc.malloc.arena_max=9',
    ['a b'],
  ]);
  expect(run({ MALLOC_ARENA_MAX: '1' })[0]).toBe('--input-type=module');
  expect(run({ SKEIN_FORGE_TOKEN_FILE: '/dev/fd/63' })[0]).toBe('--input-type=module');
  expect(run({}, '/dev/fd/63')[0]).toBe('--input-type=module');
});
