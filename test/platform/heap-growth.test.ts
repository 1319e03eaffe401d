import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';

// The tag is a hash of V8's flags.
const SCRIPT = `import { cachedDataVersionTag } from 'node:v8';
import { limitOldGeneration } from '${new URL('../../src/platform/heap-growth.ts', import.meta.url).href}';
const original = cachedDataVersionTag();
const report = () => console.log(cachedDataVersionTag() === original ? 'unchanged' : 'limited');
const first = limitOldGeneration();
const second = limitOldGeneration();
first.close();
first.close();
report();
second.close();
report();`;

const run = (...flags) =>
  execFileSync(process.execPath, [...flags, '--input-type=module', '-e', SCRIPT], {
    encoding: 'utf8',
  });

it('V8 heap growth stays limited until every caller that requested the limit has released it', () => {
  expect(run()).toBe(
    `${process.versions.v8.startsWith('13.') ? 'limited' : 'unchanged'}\nunchanged\n`,
  );
});

it('leaves a heap that the user has tuned alone', () => {
  expect(run('--max-semi-space-size=64')).toBe('unchanged\nunchanged\n');
});
